package hostjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

type ranked struct {
	Name               string
	Score              int64
	ShareOfAllPayments float64
	Active             bool
}

type sparse struct {
	Count                              uint64    `json:",omitempty"`
	Name                               string    `json:",omitempty"`
	Hidden                             int       `json:"-"`
	Mean                               float64   `json:",omitempty"`
	At                                 time.Time `json:",omitzero"`
	On                                 bool      `json:",omitempty"`
	Small                              int8      `json:",omitempty"`
	ANameThatIsLongerThanTwoVectorsAre float32   `json:",omitempty"`
}

type board struct {
	Mean    float64
	Top     []ranked
	Bottom  *[]ranked
	ByHour  map[int]float64
	Visited []time.Time
}

var jsonToken = regexp.MustCompile(`"[^"]*"|[\w.+-]+|.`)

// rewrite changes a token, as another writer or a damaged import might.
func rewrite(r *rand.Rand, text []byte) []byte {
	tokens := jsonToken.FindAllString(string(text), -1)
	i := r.IntN(len(tokens))
	switch old := tokens[i]; {
	case r.IntN(4) == 0:
		tokens[i] = pick(r, " "+old, "null", old[1:], pick(r, tokens...))
	case strings.HasPrefix(old, `"19`):
		tokens[i] = `"0001-01-01T` + pick(r, "00:00:00", "1:00:00", "01:00:00.50", "01:00:00,5", "01:00:00.1234567891") + pick(r, `Z"`, `+00:00"`, `-02:00"`)
	case old[0] == '"':
		tokens[i] = pick(r, `""`, `"<"`, `"\u0041"`, `"\ud800"`, "\"\u2028\"", `"\u00e4"`, "\"\xff\"", `"-0"`, `"01"`, strings.ToLower(old), tokens[max(i-4, 0)])
	case old == "true":
		tokens[i] = pick(r, "false", "falsy")
	default:
		tokens[i] = pick(r, "0", "-0", "1.50", "1.0", "1.", "01", "1e2", "1E2", "0.0000001", "9007199254740993", "99999999999999999999", "0.10000000000000001")
	}
	return []byte(strings.Join(tokens, ""))
}

// effects are what a conversion does besides its result.
type effects struct {
	fuel  int64
	marks bool
}

func effectsOf(convert func()) effects {
	spent, marks := fuel, checks.marks
	convert()
	return effects{fuel - spent, checks.marks != marks}
}

// fillCache decodes more large states than the host's cache holds, so that it evicts memos.
func fillCache() {
	text := fmt.Appendf(nil, `["%s"]`, strings.Repeat("x", 1e6))
	for i := range 24 {
		text[2+i] = 'y'
		_, _ = Unmarshal[[]string](newCodec(describe(reflect.TypeFor[[]string]()), abi.LayoutState), text)
	}
}

// compareWithPlain runs invocations on three keys, with the codec of a state and with a plain one.
func compareWithPlain[T any](t *testing.T, r *rand.Rand) {
	var state, plain *Codec
	restart := func() {
		host.Close()
		forget = true
		state, plain = newCodec(describe(reflect.TypeFor[T]()), abi.LayoutState), newCodec(describe(reflect.TypeFor[T]()), 0)
		_, _ = Unmarshal[T](state, []byte("null")) // pays for the layout
		_, _ = Unmarshal[T](plain, []byte("null"))
	}
	get := func(text []byte) (got, want *T, err error) {
		_, _ = Unmarshal[T](plain, text) // pays for new time zones
		var gotErr error
		gotEffects := effectsOf(func() { got, gotErr = Unmarshal[T](state, text) })
		wantEffects := effectsOf(func() { want, err = Unmarshal[T](plain, text) })
		if !reflect.DeepEqual(got, want) || fmt.Sprint(gotErr) != fmt.Sprint(err) || gotEffects != wantEffects {
			t.Fatalf("decode %s:\n got %+v, %v, %+v\nwant %+v, %v, %+v", text, *got, gotErr, gotEffects, *want, err, wantEffects)
		}
		return got, want, err
	}
	set := func(v *T) (got []byte) {
		want, _ := json.Marshal(*v)
		room := pick(r, len(want)/2, len(want), 2*len(want))
		gotEffects := effectsOf(func() { got, _ = Marshal(state, make([]byte, 0, room), *v) })
		wantEffects := effectsOf(func() { _, _ = Marshal(plain, make([]byte, 0, room), *v) })
		if !bytes.Equal(got, want) || gotEffects != wantEffects {
			t.Fatalf("encode:\n got %s, %+v\nwant %s, %+v", got, gotEffects, want, wantEffects)
		}
		return got
	}
	modify := func(v *T, times int) {
		for range times {
			change(r, reflect.ValueOf(v).Elem())
		}
	}
	restart()
	previous := new(T)
	modify(previous, pick(r, 10, 30, 100))
	texts := slices.Repeat([][]byte{set(previous)}, 3)
	for range 100 {
		key := r.IntN(len(texts))
		kept, unchanged, _ := get(texts[key])
		v, _, err := get(pick(r, texts[key], rewrite(r, texts[key])))
		modify(v, pick(r, 0, 1, 1, 3))
		switch n := r.IntN(1000); {
		case n == 0:
			fillCache()
		case n < 20: // a crash
			restart()
			continue
		case n < 70: // the function stores a value of an earlier invocation
			v = previous
		}
		if text := set(v); err == nil && r.IntN(5) > 0 { // otherwise the invocation fails
			texts[key] = text
		}
		modify(v, 1) // without Set
		if !reflect.DeepEqual(kept, unchanged) {
			t.Fatalf("a change of one value reached another:\n got %+v\nwant %+v", *kept, *unchanged)
		}
		previous = v
	}
}

func FuzzSmallStatesEqualThePlainPath(f *testing.F) {
	for seed := range uint64(3) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 2))
		compareWithPlain[[]ranked](t, r)
		compareWithPlain[[]sparse](t, r)
		compareWithPlain[[]float64](t, r)
		compareWithPlain[[]string](t, r)
		compareWithPlain[[]time.Time](t, r)
		compareWithPlain[board](t, r)
		compareWithPlain[map[string]int64](t, r)
		compareWithPlain[map[string]bool](t, r)
		compareWithPlain[map[string]ranked](t, r)
		compareWithPlain[map[uint64]sparse](t, r)
		compareWithPlain[map[int]string](t, r)
	})
}
