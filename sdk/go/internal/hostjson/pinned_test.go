package hostjson

import (
	"encoding/json"
	"reflect"
	"runtime"
	"strings"
	"testing"
)

func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// checkKeeping decodes a text n times, and keeps a part of every period-th value.
func checkKeeping[T any](t *testing.T, text string, n, period int, want sharing, part func(*T) any) {
	t.Helper()
	var expected T
	if err := json.Unmarshal([]byte(text), &expected); err != nil {
		t.Fatal(err)
	}
	forget = true
	codec, before := newCodec(describe(reflect.TypeFor[T]()), 0), liveBytes()
	var kept []any
	for i := range n {
		v, err := Unmarshal[T](codec, []byte(text))
		if i%period != 0 {
			continue
		}
		if kept = append(kept, part(v)); err != nil || !reflect.DeepEqual(*v, expected) {
			t.Fatalf("%T: value %d is %v, error %v", expected, i, *v, err)
		}
	}
	if grown := liveBytes() - before; grown > 20<<20 || codec.sharing != want {
		t.Errorf("%T: %d kept values pin %d KiB; sharing is %d, want %d", expected, len(kept), grown>>10, codec.sharing, want)
	}
	runtime.KeepAlive(kept)
	runtime.GC()
	if abandon(); codec.sharing != acrossValues {
		t.Errorf("%T: sharing is %d after the values were dropped", expected, codec.sharing)
	}
}

func TestKeptValuesPinLimitedMemory(t *testing.T) {
	const nested = `{"a":[{"b":"x"},1,[2]],"c":{"d":{}}}`
	checkKeeping(t, nested, 20_000, 20_000, acrossValues, func(v *any) any { return v })
	checkKeeping(t, nested, 30_000, 200, withinValue, func(v *any) any { return v })

	type envelope struct {
		Body string
		Meta map[string]any
		Raw  json.RawMessage
	}
	long := `{"Meta":{"id":"a"},"Raw":[1],"Body":"` + strings.Repeat("x", 4000) + `"}`
	checkKeeping(t, long, 8000, 1, minimal, func(v *envelope) any { return []any{v.Meta["id"], v.Raw} })
}

// testSharing is the sharing with which the differential tests decode.
var testSharing sharing

func TestResultsDoNotDependOnSharing(t *testing.T) {
	defer func() { testSharing = acrossValues }()
	for _, testSharing = range []sharing{withinValue, minimal} {
		for _, c := range ordinary {
			forget = true
			for _, other := range ordinary {
				c.check(t, []byte(other.text))
			}
		}
	}
}
