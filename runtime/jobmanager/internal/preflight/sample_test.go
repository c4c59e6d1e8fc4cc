package preflight

import (
	"slices"
	"testing"
)

func TestASampleIsEvenlySpaced(t *testing.T) {
	s := sample{limit: 4}
	for i := range byte(14) {
		s.add(keyedValue{value: []byte{i}})
	}
	var got []byte
	for _, v := range s.values {
		got = append(got, v.value...)
	}
	if !slices.Equal(got, []byte{0, 4, 8, 12}) || s.seen != 14 {
		t.Errorf("kept %v of %d values", got, s.seen)
	}
}
