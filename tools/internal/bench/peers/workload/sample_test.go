package workload

import (
	"strconv"
	"testing"
)

func TestSamplesAreComparedAsJSON(t *testing.T) {
	for pair, same := range map[[2]string]bool{
		{`{"a":1,"b":["\u0026"]}`, `{"b":["&"],"a":1.0}`}: true,
		{`0.30000000000000004`, `0.3`}:                    true,
		{`0.30001`, `0.3`}:                                false,
		{`[50000000001]`, `[50000000000]`}:                false,
		{`{"a":1}`, `{"a":1,"b":2}`}:                      false,
		{`{`, `null`}:                                     false,
	} {
		a, b := Sample{}, Sample{}
		for key := range minCompared {
			a.Add([]byte(strconv.Itoa(key)), []byte(pair[0]))
			b.Add([]byte(strconv.Itoa(key)), []byte(pair[1]))
		}
		if _, err := a.Compare(b); (err == nil) != same {
			t.Errorf("%s: error %v, want equal = %t", pair, err, same)
		}
	}
}

func TestSamplesRevealALateLossAndMissingOutput(t *testing.T) {
	whole, lossy := Sample{}, Sample{}
	for n := range 100_000 {
		whole.Add(nil, []byte(strconv.Itoa(n)))
		if n != 99_000 {
			lossy.Add(nil, []byte(strconv.Itoa(n)))
		}
	}
	for name, s := range map[string]Sample{"whole": whole, "lossy": lossy, "empty": {}} {
		if _, err := s.Compare(whole); (err == nil) != (name == "whole") {
			t.Errorf("%s: error %v", name, err)
		}
	}
}
