package collections

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/guest/mirror"
	"github.com/weir-run/weir/internal/guest/worker"
	"github.com/weir-run/weir/sdk/abi"
)

// mirrored is a fixture whose guest is in a worker.
type mirrored struct {
	*fixture
	server mirror.Server
	client mirror.Client
	trips  int
}

func newMirrored(t testing.TB, backend string) *mirrored {
	var states []functions.StateSpec
	for i, kind := range []string{"map[int64]bytes", "list[bytes]", "sum[int64]", "max[int64]", "map[int64]bytes", "list[bytes]", "map[int64]bytes"} {
		states = append(states, functions.StateSpec{Name: fmt.Sprint("s", i), Type: kind})
	}
	states[4].Expires = &functions.Expiry{After: functions.AfterWrite, Millis: 20_000}
	states[5].Expires, states[6].Expires = states[4].Expires, &functions.Expiry{After: functions.AfterUse, Millis: 20_000}
	x := &mirrored{fixture: newFixture(t, newBackend(t, backend), states...)}
	x.client.Ask = func(request []byte) worker.Fields {
		x.trips++
		x.flush(false)
		return worker.Fields{Rest: x.server.Respond(nil, &worker.Fields{Rest: request}, 1<<20)}
	}
	return x
}

func (x *mirrored) flush(last bool) {
	if err := x.server.Apply(&worker.Fields{Rest: x.client.Flush(nil, last)}); err != nil {
		x.t.Fatal(err)
	}
}

// run returns the round trips of a call.
func (x *mirrored) run(guest func(mirror.Maps)) int {
	x.trips = 0
	x.client.Reset(x.server.Begin(nil, &x.Maps, false))
	x.client.Begin()
	guest(&x.client)
	x.flush(true)
	return x.trips
}

func addresses(n int) (all []string) {
	for i := range n {
		all = append(all, strconv.Itoa(i))
	}
	return all
}

// randomCall makes one host call, and describes it with its result.
func randomCall(m abi.Maps, r *rand.Rand, group, message int) string {
	index, op, key, out := r.IntN(8), r.IntN(40), numberKey(r.IntN(1<<r.IntN(8))-1), make([]byte, 4<<r.IntN(9))
	value, n := numberKey(r.Int()), 0
	if r.IntN(8) == 0 || op < 20 && (index >= 1 && index <= 3 || index == 5) {
		key = nil
	}
	if r.IntN(20) == 0 {
		value = make([]byte, r.IntN(1<<r.IntN(15)))
	}
	switch {
	case op < 16:
		n = m.MapSet(group, message, index, key, value)
	case op < 20:
		n = m.MapDelete(group, message, index, key)
	case op < 21:
		n = m.MapDelete(group, message, index|abi.MapWhole, key)
	case op < 31:
		n = m.MapGet(group, index, key, out)
	case op < 34:
		n, _ = m.MapNext(group, index|abi.MapWhole, nil, false, out)
	default:
		n, _ = m.MapNext(group, index, key, op%2 == 0, out)
	}
	return fmt.Sprintf("op %d on %d/%d, key %x: %d %x", op, group, index, key, n, out[:min(max(n, 0), len(out))])
}

func TestMirrorGivesTheResultsOfDirectCalls(t *testing.T) {
	for _, backend := range []string{"memory", "remote"} {
		direct, x := newMirrored(t, backend), newMirrored(t, backend)
		for call := range uint64(150) {
			var got []string
			guest := func(m mirror.Maps) {
				got = nil
				r := rand.New(rand.NewPCG(call, 0))
				for run := range 1 + r.IntN(2) {
					if run > 0 { // as after a result that did not fit
						m.Begin()
					}
					for n := range 6 * 40 {
						got = append(got, randomCall(m, r, n/40, n/20%2))
					}
				}
			}
			for _, each := range []*mirrored{direct, x} {
				each.scope.Now += 1000
				each.begin(2, addresses(6)...)
			}
			guest(&direct.Maps)
			want := got
			if call%2 == 0 {
				x.Scout(func() { x.run(guest) })
			}
			x.run(guest)
			for i := range want {
				if got[i] != want[i] {
					t.Fatalf("%s, call %d:\n got %s\nwant %s", backend, call, got[i], want[i])
				}
			}
			direct.commit(2, 2, 2, 2, 2, 2)
			x.commit(2, 2, 2, 2, 2, 2)
		}
	}
}

func TestMirrorNeedsFewRoundTrips(t *testing.T) {
	x, out, done := newMirrored(t, "memory"), make([]byte, 4096), make([]int, 64)
	x.begin(1, addresses(64)...)
	for group := range done {
		done[group] = 1
		for n := range 30 {
			x.MapSet(group, 0, 0, numberKey(n), []byte("value"))
			x.MapSet(group, 0, 1, nil, []byte("value"))
		}
	}
	x.commit(done...)
	x.begin(1, addresses(64)...)
	scans := x.run(func(m mirror.Maps) {
		for group := range done {
			m.MapSet(group, 0, 1, nil, []byte("new"))
			m.MapNext(group, 1, nil, false, out)
		}
	})
	lookups := func(m mirror.Maps) {
		for group := range done {
			m.MapGet(group, 0, numberKey(group), out)
			m.MapSet(group, 0, 0, numberKey(group), nil)
		}
	}
	if trips := x.run(lookups); scans != 2 || trips != 64 || x.RemoteReads(0) != 64 {
		t.Errorf("scans took %d trips, and lookups %d, of which %d were counted", scans, trips, x.RemoteReads(0))
	}
	x.Scout(func() { x.run(lookups) })
	if trips := x.trips + x.run(lookups); trips != 0 || x.RemoteReads(0) != 64 {
		t.Errorf("prefetched lookups took %d trips, and saved %d", trips, x.RemoteReads(0))
	}
}

func TestSmallMapsArriveWithTheBatch(t *testing.T) {
	x, out, done := newMirrored(t, "memory"), make([]byte, 8), slices.Repeat([]int{1}, 64)
	trips := 0
	for call := range 60 {
		x.begin(1, addresses(64)...)
		trips += x.run(func(m mirror.Maps) {
			for group := range done {
				if n := m.MapGet(group, 0, numberKey(call%10), out); call >= 10 && (n != 8 || !bytes.Equal(out, numberKey(group+call-10))) {
					t.Fatalf("call %d, group %d: got %x", call, group, out)
				}
				m.MapSet(group, 0, 0, numberKey(call%10), numberKey(group+call))
			}
		})
		if n := x.RemoteReads(0); n != 0 {
			t.Fatalf("call %d suggests a prefetch run for %d reads", call, n)
		}
		x.commit(done...)
	}
	if trips != 4 {
		t.Errorf("60 calls took %d round trips, want 2 for each of 2 checks", trips)
	}
}

func FuzzMirrorServer(f *testing.F) {
	for op := range 5 {
		write := worker.Message{}.Int(op, 1, 0, 0).Bytes(numberKey(1)).Bytes([]byte("value"))
		f.Add([]byte(worker.Message{}.Bytes(write).Bytes(nil).Int(1, 0, op, 64).Bytes(nil).Bool(false)))
		f.Add([]byte(worker.Message{}.Bytes(nil).Bytes(worker.Message{}.Int(op, op).Bytes(nil)).Int(op, 0, 1, 1).Bytes(nil).Bytes(nil)))
	}
	f.Fuzz(func(t *testing.T, messages []byte) {
		x := newMirrored(t, "memory")
		x.begin(2, "ann", "bob")
		serve := func() {
			x.server.Begin(nil, &x.Maps, false)
			for fields := (worker.Fields{Rest: messages}); fields.More() && !errors.Is(x.server.Apply(&fields), worker.ErrProtocol); {
				x.server.Respond(nil, &fields, 1<<16)
			}
		}
		x.Scout(serve)
		serve()
		x.commit(2, 2)
		for _, e := range x.output {
			if e.Group != x.scope.GroupOf([]byte("ann")) && e.Group != x.scope.GroupOf([]byte("bob")) {
				t.Errorf("wrote %q outside of the batch", e.Key)
			}
		}
	})
}
