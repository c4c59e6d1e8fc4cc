package workload

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
)

const (
	sampleFirst = 200
	sampleEvery = 64
	// minCompared is the least overlap of two samples that counts as a check.
	minCompared = 1000
	// tolerance is the relative error allowed in fractions, since math libraries round differently.
	tolerance = 1e-9
)

// Sample holds some of a system's JSON outputs for each key, for comparison with another system.
type Sample map[string]*keySample

type keySample struct {
	outputs int
	values  []string
}

// Add takes the next output of a key.
func (s Sample) Add(key, value []byte) {
	k := s[string(key)]
	if k == nil {
		k = &keySample{}
		s[string(key)] = k
	}
	if k.outputs++; k.outputs <= sampleFirst || k.outputs%sampleEvery == 0 {
		k.values = append(k.values, string(value))
	}
}

// Compare checks the outputs that both samples have, and returns their number.
func (s Sample) Compare(other Sample) (compared int, err error) {
	for key, ours := range s {
		theirs := other[key]
		if theirs == nil {
			continue
		}
		for i := range min(len(ours.values), len(theirs.values)) {
			var a, b any
			got, want := ours.values[i], theirs.values[i]
			if got != want && (json.Unmarshal([]byte(got), &a) != nil || json.Unmarshal([]byte(want), &b) != nil || !equal(a, b)) {
				return 0, fmt.Errorf("sampled output %d of key %s is %#q, want %#q", i+1, key, got, want)
			}
			compared++
		}
	}
	if compared < minCompared {
		return 0, fmt.Errorf("only %d outputs can be compared, want at least %d", compared, minCompared)
	}
	return compared, nil
}

func equal(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, equal)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, equal)
	case float64:
		if b, ok := b.(float64); ok && (a != math.Trunc(a) || b != math.Trunc(b)) {
			return math.Abs(a-b) <= tolerance*math.Abs(b)
		}
	}
	return a == b
}
