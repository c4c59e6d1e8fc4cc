package hostjson

import (
	"encoding/json"
	"errors"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
)

type reading struct {
	Any    any
	Nested map[string]struct{ Items []any }
	Value  float64
	Small  float32
	Quoted float64 `json:",string"`
	Name   string
	Pair   [2]int
	Series []float64
	Raw    json.RawMessage
	At     time.Time
}

type wallet struct {
	sync.Mutex
	Owner string
	cents int
	cache int `json:"-"`
}

// wantChange checks that a conversion fails in edition 2 and warns in edition 1, or with an empty
// want does neither.
func wantChange(t *testing.T, want string, convert func(exact bool) error) {
	t.Helper()
	defer func(warn func(string)) { Warn = warn }(Warn)
	warned := ""
	Warn = func(line string) { warned = line }
	for range 3 { // the host learns dynamic types, and caches large states
		checks.marks, checks.searches, warned = 0, 0, ""
		warnings.Store(0)
		if err := convert(true); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("edition 2: got error %v, want %q", err, want)
		}
		if err := convert(false); err != nil || (warned == "") != (want == "") || !strings.Contains(warned, want) {
			t.Errorf("edition 1: got error %v and warning %q, want %q", err, warned, want)
		}
	}
}

// withAndWithoutHost returns the codecs of T for a message, a state and encoding/json.
func withAndWithoutHost[T any]() []*Codec {
	forget = true
	c, _ := For[T]()
	return []*Codec{c, c.ForState(), nil}
}

func TestDecodingReportsChanges(t *testing.T) {
	for text, want := range map[string]string{
		`{"unused":[1790000000000000001,"\ud800"],"raw":1e-999,"value":0.10000000000000001}`: "",
		`{"name":"\ufffd \ud83d\ude00 \\ud800","small":19.99,"at":"2026-01-01T00:00:00Z"}`:   "",
		`{"value":3.3333333333333333,"any":3.3333333333333333}`:                              "",

		`{"value":99999999999999.99}`:            "call its Float64 method",
		`{"value":1790000000000000001}`:          "float64 rounds the JSON number 1790000000000000001 at $.value; use",
		`{"V\u0061lue": 0.12345678901234567890}`: "at $.Value",
		`{"small":1234567.89}`:                   "at $.small; use float64",
		`{"quoted":"9007199254740993"}`:          "at $.quoted",
		`{"pair":[1,2,3]}`:                       "at $.pair[2]; use a slice",
		`{"name":"\ud800"}`:                      "invalid Unicode in the JSON at $.name",
		"{\"any\":[{\"\xff\":1}]}":               `at $.any[0].\xff`,

		`{"Series":[` + strings.Repeat("1.5,", 300) + `1e-999]}`: "at $.Series[300]",
	} {
		for _, c := range withAndWithoutHost[reading]() {
			wantChange(t, want, func(exact bool) error { _, err := Decode[reading](c, []byte(text), exact); return err })
		}
	}
	for text, want := range map[string]string{`{"owner":"a","cache":1}`: "", `{"cents":5}`: "at $.cents; export"} {
		for _, c := range withAndWithoutHost[wallet]() {
			wantChange(t, want, func(exact bool) error { _, err := Decode[wallet](c, []byte(text), exact); return err })
		}
	}
}

func TestAnInterfaceKeepsLongNumbers(t *testing.T) {
	const list = `[1,0.30000000000000004,1e+21,1790000000000000001,1790000000000000000,0.12345678901234567890]`
	want := []any{1.0, 0.30000000000000004, 1e21, json.Number("1790000000000000001"), json.Number("1790000000000000000"), json.Number("0.12345678901234567890")}
	text := []byte(`{"Any":` + list + `,"Nested":{"a":{"Items":` + list + `}},"Name":"` + strings.Repeat("x", 800) + `"}`)
	for _, c := range withAndWithoutHost[reading]() {
		for range 3 {
			got, err := Decode[reading](c, text, true)
			if err != nil || !reflect.DeepEqual(got.Any, want) || !reflect.DeepEqual(got.Nested["a"].Items, want) {
				t.Fatalf("got %#v, %v", got, err)
			}
			if out, err := Encode(c, nil, *got, true); err != nil || strings.Count(string(out), list) != 2 {
				t.Fatalf("wrote %s, %v", out, err)
			}
		}
	}
}

func TestEncodingReportsChanges(t *testing.T) {
	type left struct{ ID int }
	type right struct{ ID int }
	type both struct {
		left
		right
	}
	type stamped struct {
		time.Time
		Name string
	}
	locked := &wallet{Owner: "\ufffd", cache: 1}
	locked.Lock()
	defer locked.Unlock()
	for want, value := range map[string]any{
		"":                               []any{locked, big.NewInt(5), []big.Int{*big.NewInt(5)}, time.Now(), []byte{0xff}},
		"at $.Any[0].cents; export":      []*wallet{{cents: 5}},
		"invalid UTF-8 at $.Any.7":       map[int]string{7: "é"[:1]},
		`invalid UTF-8 at $.Any.\xff`:    map[string]int{"\xff": 1},
		"only *big.Int has a marshaler":  *big.NewInt(5),
		"the result of its Error method": errors.New("declined"),
		"share a name at $.Any.ID":       both{left: left{1}},
		"time.Time at $.Any.Name":        stamped{Name: "a"},
	} {
		for _, c := range withAndWithoutHost[reading]() {
			wantChange(t, want, func(exact bool) error { _, err := Encode(c, nil, reading{Any: value}, exact); return err })
		}
	}
}

// optionalTime has its own marshaler, whose result can equal that of the embedded field.
type optionalTime struct {
	time.Time
	Valid bool
}

func (o optionalTime) MarshalJSON() ([]byte, error) {
	if !o.Valid {
		return []byte("null"), nil
	}
	return o.Time.MarshalJSON()
}

type selfDecoding struct{ ID int }

func (s *selfDecoding) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, (*struct{ ID int })(s))
}

func wantStored[T any](t *testing.T, want string, v T) {
	t.Helper()
	for _, c := range withAndWithoutHost[T]() {
		wantChange(t, want, func(exact bool) error { _, err := Encode(c, nil, v, exact); return err })
	}
}

func TestFieldsBesideAnInheritedMethod(t *testing.T) {
	type endpoint struct {
		netip.Addr
		Port int
	}
	type wrapped struct{ endpoint }
	type amount struct {
		*big.Int
		unit string
	}
	type extended struct {
		selfDecoding
		Tags []string
	}
	wantStored(t, "", endpoint{Addr: netip.IPv6Loopback()})
	wantStored(t, "", optionalTime{time.Unix(1, 0), true})
	wantStored(t, "netip.Addr at $.Port", endpoint{netip.IPv6Loopback(), 80})
	wantStored(t, "netip.Addr at $[0].Port", []wrapped{{endpoint{Port: 80}}})
	wantStored(t, "big.Int at $.unit", amount{big.NewInt(1), "g"})
	for text, want := range map[string]string{`{"ID":1,"Tags":null,"x":{}}`: "", `{"ID":1,"tags":["a"]}`: "selfDecoding at $.tags"} {
		for _, c := range withAndWithoutHost[extended]() {
			wantChange(t, want, func(exact bool) error { _, err := Decode[extended](c, []byte(text), exact); return err })
		}
	}
}

func TestOnlyAMessageMayHideAField(t *testing.T) {
	type user struct{ Password string }
	type public struct {
		user
		Password string `json:",omitempty"`
	}
	v := public{user: user{"secret"}}
	wantStored(t, "shadowed field of hostjson.public at $.Password", v)
	wantStored(t, "", public{Password: "outer"})
	wantChange(t, "", func(exact bool) error { _, err := appendChecked(nil, v, exact); return err })
}

func FuzzTheHostMarksEveryChange(f *testing.F) {
	f.Add([]byte(`{"any":[1790000000000000001,{"a":"\ud83d\ude00"}],"quoted":"1.5","small":0.1,"pair":[1,2]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, _ := For[reading]()
		got, err := Decode[reading](c, text, true)
		want, wantErr := Decode[reading](nil, text, true)
		if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got.Any, want.Any) {
			t.Errorf("got %#v, %v; without the host %#v, %v", got, err, want, wantErr)
		}
	})
}
