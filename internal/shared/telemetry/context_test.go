package telemetry

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

const parentPrefix = "00-11111111111111111111111111111111-2222222222222222-"

func FuzzStoredContext(f *testing.F) {
	f.Add("01", "v=1", "user=ann")
	f.Add("03", "", "")
	f.Add("02", "v=1", strings.Repeat("b", 40))
	f.Add("00", "", strings.Repeat("b", 40))
	f.Add("00", "v=1\r\nx: y", "\xff")
	f.Fuzz(func(t *testing.T, flags, state, baggage string) {
		ContextIn([]byte(baggage))
		c, _ := (&Carrier{parentPrefix + flags, state, baggage}).Context(true)
		ext := functions.AppendExt(c.Append(nil, 7), functions.TagType, []byte("t"))
		if got, since, ok := ContextIn(ext); got != c || since != 7 || !ok {
			t.Errorf("got %+v, want %+v", got, c)
		}
		if old := string(functions.Ext(afterTrace(ext), functions.TagTrace)); old != c.Baggage {
			t.Errorf("release 0.6.0 reads the baggage of %+v as %q", c, old)
		}
		c.Random = false
		if old, _, _, sampled := functions.TraceOf(ext); sampled == c.Unsampled || sampled && old != c.Trace {
			t.Errorf("release 0.5.0 reads %+v as %+v", c, old)
		}
		for _, h := range c.Headers(nil) {
			if err := functions.CheckHeader(h[0], h[1]); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestAStoredContextYieldsToTheHeadersOfAFunction(t *testing.T) {
	stored, _ := hex.DecodeString("0700000000000000" + "0700000023000000" + strings.Repeat("11", 16) + strings.Repeat("22", 8) +
		"0000000000000000763d31" + "0700000003000000613d62")
	c, _, _ := ContextIn(stored)
	for own, want := range map[string]string{
		"other":       "[[traceparent " + parentPrefix + "00] [tracestate v=1] [baggage a=b]]",
		"Baggage":     "[[traceparent " + parentPrefix + "00] [tracestate v=1]]",
		"Traceparent": "[[baggage a=b]]",
	} {
		if got := fmt.Sprint(c.Headers(functions.AppendHeader(nil, []byte(own), nil))); got != want {
			t.Errorf("with the header %s: got %s, want %s", own, got, want)
		}
	}
}

func afterTrace(ext []byte) []byte {
	for found := false; !found; {
		_, _, ext, found = functions.TraceOf(ext)
	}
	return ext
}

func TestAStoredContextKeepsItsFlags(t *testing.T) {
	for _, flags := range []string{"00", "01", "02", "03"} {
		c, _ := (&Carrier{parent: parentPrefix + flags}).Context(false)
		c, _, _ = ContextIn(c.Append(nil, 0))
		if got := c.Headers(nil)[0][1]; got != parentPrefix+flags {
			t.Errorf("flags %s: got %s", flags, got)
		}
	}
	golden, _ := hex.DecodeString("0700000020000000" + strings.Repeat("11", 16) + strings.Repeat("22", 8) +
		"0000000000000000" + "0700000000000000" + "0700000000000000")
	if c, _, _ := ContextIn(golden); c.Headers(nil)[0][1] != parentPrefix+"03" {
		t.Errorf("the stored random flag is read as %+v", c)
	}
}

func TestSkipLimitsTheShareOfSampledTraces(t *testing.T) {
	const traces = 10_000
	for skip, want := range map[float64][2]int{0: {traces, traces}, 0.9: {900, 1100}, 1: {0, 0}} {
		tracing, kept := Tracing{Skip: skip}, 0
		for n := range traces { // IDs that are far from random
			first, _ := tracing.Incoming(&Carrier{parent: fmt.Sprintf("00-%032x-2222222222222222-01", n+1)})
			second, _ := tracing.Incoming(&Carrier{parent: fmt.Sprintf("00-%032x-3333333333333333-01", n+1)})
			if first.Unsampled != second.Unsampled || !first.Valid() {
				t.Fatalf("skip %v: one trace has the contexts %+v and %+v", skip, first, second)
			}
			if !first.Unsampled {
				kept++
			}
		}
		if kept < want[0] || kept > want[1] {
			t.Errorf("skip %v: kept %d of %d traces, want %v", skip, kept, traces, want)
		}
	}
}
