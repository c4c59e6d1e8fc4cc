package collections

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

type item struct {
	key, value string
	expires    int64
}

// model has the sorted entries of an address's two maps and its list.
type model [3][]item

const listIndex = 2

func TestCollectionsMatchModel(t *testing.T) {
	for seed, backend := range []string{"memory", "disk", "remote"} {
		for _, after := range []string{"", functions.AfterWrite} {
			t.Run(backend+"/"+after, func(t *testing.T) {
				var ttl *functions.Expiry
				if after != "" {
					ttl = &functions.Expiry{After: functions.AfterWrite, Millis: 100_000}
				}
				x := newFixture(t, newBackend(t, backend), functions.StateSpec{Name: "a", Type: "map[int64]bytes", Expires: ttl},
					functions.StateSpec{Name: "b", Type: "map[int64]bytes"}, functions.StateSpec{Name: "c", Type: "list[bytes]", Expires: ttl})
				matchModel(&player{fixture: x, random: rand.New(rand.NewPCG(uint64(seed), uint64(len(after))))})
			})
		}
	}
}

// player makes random calls as one message of a guest.
type player struct {
	*fixture
	random         *rand.Rand
	group, message int
}

func matchModel(p *player) {
	var models [2]model
	for call := range 75 {
		p.scope.Now += 1 + p.random.Int64N(6000)
		p.scope.FlatMaps.Store(call < 20) // later calls migrate the indexes
		p.begin(3, "ann", "bob")
		done := []int{min(p.random.IntN(8), 3), min(p.random.IntN(8), 3)}
		for p.group = range models {
			for p.message = range min(done[p.group]+1, 3) {
				var next model
				for i, items := range models[p.group] {
					next[i] = slices.DeleteFunc(slices.Clone(items), func(e item) bool { return e.expires != 0 && e.expires <= p.scope.Now })
				}
				for range p.random.IntN(8) {
					i := p.random.IntN(len(next))
					next[i] = p.play(i, next[i])
				}
				if p.message < done[p.group] {
					models[p.group] = next
				}
			}
		}
		if p.commit(done...); call%3 == 0 {
			p.checkpoint()
		}
		if paged := p.scope.PagedMaps; paged && call < 20 || !paged && call > 50 {
			p.t.Fatalf("call %d: paged is %v", call, paged)
		}
	}
	for group, address := range []string{"ann", "bob"} {
		for i, c := range p.scope.Plan.Functions[0].Maps {
			got, err := p.state.MapEntries([]byte(address), c, math.MaxInt)
			if c.Millis == 0 && !slices.EqualFunc(got, models[group][i], func(e statestore.Entry, want item) bool { return string(e.Value) == want.value }) {
				p.t.Errorf("%s: the %d stored entries of collection %d differ from the model", address, len(got), i)
			}
			if err := errors.Join(err, p.state.ClearMap([]byte(address), c, p.state.Write)); err != nil {
				p.t.Fatal(err)
			}
		}
		_ = p.state.Each(p.scope.GroupOf([]byte(address)), p.scope.Now, func(e statestore.Entry) bool {
			p.t.Errorf("entry %q of state %d was not deleted", e.Key, e.State)
			return false
		})
	}
}

func numberKey(n int) []byte {
	key := functions.MapNumber(int64(n))
	return key[:]
}

// search returns the position of a key, or list index, among items.
func search(index int, items []item, n int) (at int, found bool) {
	if index == listIndex {
		return min(n, len(items)), n < len(items)
	}
	return slices.BinarySearchFunc(items, string(numberKey(n)), func(e item, key string) int { return strings.Compare(e.key, key) })
}

func (p *player) expect(what string, got, want any) {
	if got != want {
		p.t.Fatalf("time %d, group %d, message %d: %s is %v, want %v", p.scope.Now, p.group, p.message, what, got, want)
	}
}

// play applies one operation to a collection and to its model.
func (p *player) play(index int, items []item) []item {
	n, count, out := p.random.IntN(1<<p.random.IntN(13)), 1+p.random.IntN(1<<p.random.IntN(11)), make([]byte, 32)
	switch op := p.random.IntN(60); {
	case op == 0 && index != listIndex:
		p.expect("clear", p.MapDelete(p.group, p.message, index|abi.MapWhole, nil), 0)
		return nil
	case op < 6 && index == listIndex:
		p.expect("drop", p.MapDelete(p.group, p.message, index|abi.MapWhole, numberKey(n)), 0)
		return items[min(n, len(items)):]
	case op < 36:
		for i, stride := 0, 1+p.random.IntN(7); i < count; i++ {
			items = p.write(index, items, (n+i*stride)%4096, op < 27)
		}
	case op < 42:
		if index == listIndex {
			p.MapGet(p.group, index, nil, out[abi.EntryHeader:])
		} else {
			p.MapNext(p.group, index|abi.MapWhole, nil, false, out)
		}
		p.expect("length", int(binary.LittleEndian.Uint64(out[abi.EntryHeader:])), len(items))
	case op < 48:
		size := p.MapGet(p.group, index, numberKey(n), out)
		at, found := search(index, items, n)
		if p.expect("presence", size >= 0, found); found {
			p.expect("value", string(out[:size]), items[at].value)
		}
	default:
		p.scan(index, items, n, count)
	}
	return items
}

func (p *player) write(index int, items []item, n int, sets bool) []item {
	key := numberKey(n)
	at, found := search(index, items, n)
	if index == listIndex {
		if key, at, found = nil, 0, len(items) > 0; sets {
			at, found = len(items), false
		}
	}
	end := at + int(growth(false, found))
	if !sets {
		p.expect("delete", p.MapDelete(p.group, p.message, index, key), 0)
		return slices.Delete(items, at, end)
	}
	e := item{string(key), strconv.Itoa(p.random.IntN(1e6)), p.scope.Plan.Functions[0].Maps[index].Expiry(p.scope.Now)}
	p.expect("set", p.MapSet(p.group, p.message, index, key, []byte(e.value)), 0)
	return slices.Replace(items, at, end, e)
}

// scan reads pages of random sizes, from key n on.
func (p *player) scan(index int, items []item, n, pages int) {
	at, _ := search(index, items, n)
	for page, from := 0, numberKey(n); page < pages; page++ {
		out := make([]byte, 24<<p.random.IntN(8))
		size, _ := p.MapNext(p.group, index, from, page > 0, out)
		if size == 0 {
			p.expect("end", at, len(items))
			return
		}
		for rest := out[:size]; len(rest) > 0; at++ {
			var value []byte
			from, value, rest, _ = abi.NextEntry(rest)
			if at == len(items) || string(value) != items[at].value || string(from) != cmp.Or(items[at].key, string(numberKey(at))) {
				p.t.Fatalf("time %d: unexpected entry %x=%s at %d of %d", p.scope.Now, from, value, at, len(items))
			}
		}
	}
}

func TestFlatIndexIsFullOfUnexpiredKeysOnly(t *testing.T) {
	ttl := &functions.Expiry{After: functions.AfterWrite, Millis: 1000}
	x := newFixture(t, newBackend(t, "memory"), functions.StateSpec{Name: "a", Type: "map[string]bytes", Expires: ttl})
	x.scope.FlatMaps.Store(true)
	for _, step := range []struct {
		now      int64
		from, to int
		want     error
	}{{0, 0, 4000, nil}, {0, 4000, 4100, keyed.ErrIndexFull}, {2000, 4000, 8100, keyed.ErrIndexFull}, {2000, 4000, 8000, nil}} {
		x.scope.Now, x.output = step.now, nil
		x.begin(1, "ann")
		for n := step.from; n < step.to; n++ {
			x.MapSet(0, 0, 0, fmt.Appendf(nil, "%0255d", n), nil)
		}
		x.Resolve()
		if err := x.Stage(0, 1); !errors.Is(err, step.want) || (err == nil) != (len(x.output) > 0) {
			t.Fatalf("%+v: %d writes, error %v", step, len(x.output), err)
		}
		if err := x.state.Write(x.output); err != nil {
			t.Fatal(err)
		}
	}
}
