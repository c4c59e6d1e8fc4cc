package main

import (
	"maps"
	"math"
	"strconv"
	"testing"
)

// shares draws keys and tells which part of the draws each had.
func shares(t *testing.T, draws int, next func() []byte) map[string]float64 {
	t.Helper()
	found := map[string]float64{}
	for range draws {
		found[string(next())] += 1 / float64(draws)
	}
	return found
}

func TestUniformKeysAreEvenAndRepeatable(t *testing.T) {
	const keys, draws, want = 1000, 50_000, 1.0 / 1000
	found := shares(t, draws, uniform(keys))
	if len(found) != keys {
		t.Errorf("%d keys, want %d", len(found), keys)
	}
	margin := 5 * math.Sqrt(want*(1-want)/draws) // 5 standard deviations
	for key, share := range found {
		if math.Abs(share-want) > margin {
			t.Errorf("%s has a share of %v, want %v", key, share, want)
		}
	}
	if !maps.Equal(found, shares(t, draws, uniform(keys))) {
		t.Error("a second run draws other keys")
	}
}

func TestSequenceGivesEveryKeyOnceWithItsDigits(t *testing.T) {
	next := sequence(smallKeyDigits)
	for i := range uint64(1000) {
		key := next()
		if n, err := strconv.ParseUint(string(key[1:]), 10, 32); err != nil || n != i || len(key) != 1+smallKeyDigits {
			t.Fatalf("key %d is %q: number %d, error %v", i, key, n, err)
		}
	}
}
