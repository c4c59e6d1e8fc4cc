package abi_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

// setter notes sets, and puts them off again.
type setter struct {
	abi.Maps
	made  []string
	again abi.Sets
}

func (s *setter) MapSet(group, message, index int, key, value []byte) int {
	s.made = append(s.made, fmt.Sprintf("%d %d %d %q %q", group, message, index, key, value))
	if !s.again.Add(group, message, index, key, value) {
		return abi.MapFull
	}
	return 0
}

func newSetter() *setter {
	s := new(setter)
	s.again.Reset(true)
	return s
}

const twoSets = "\x01\x00\x02\x00\x03\x00\x01\x09" + "k......." + "nine long......." + "\x04\x00\x00\x00\x00\x01\x08\x08" + "12345678" + "abcdefgh"

func TestSetsHaveTheLayoutOfThePackageComment(t *testing.T) {
	var sets abi.Sets
	sets.Reset(true)
	sets.Add(1, 2, 3, []byte("k"), []byte("nine long"))
	sets.AddNumber(4, 0, 256, 0x3837363534333231, 0x6867666564636261)
	want := []string{`1 2 3 "k" "nine long"`, `4 0 256 "12345678" "abcdefgh"`}
	for _, b := range [][]byte{sets.Take(), []byte(twoSets)} {
		s := newSetter()
		n, ok := abi.CountSets(b)
		if result := abi.SetAll(s, b); n != 2 || !ok || result != 0 || !slices.Equal(s.made, want) {
			t.Errorf("%q makes %d sets, %q, with result %d", b, n, s.made, result)
		}
	}
	for _, b := range []string{twoSets[:7], twoSets[:24], string(make([]byte, abi.MaxSets+8))} {
		if n, ok := abi.CountSets([]byte(b)); ok {
			t.Errorf("%d damaged bytes are %d sets", len(b), n)
		}
	}
	full := newSetter()
	full.again.Reset(false)
	if result := abi.SetAll(full, []byte(twoSets)); len(full.made) != 1 || result != abi.MapFull {
		t.Errorf("a host that refuses gets %d sets, with result %d", len(full.made), result)
	}
}

// FuzzSets reads any bytes as sets; what it accepts, written again, it reads back equal.
func FuzzSets(f *testing.F) {
	f.Add([]byte(twoSets))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, ok := abi.CountSets(b); !ok {
			return
		}
		first, second := newSetter(), newSetter()
		abi.SetAll(first, b)
		if result := abi.SetAll(second, first.again.Take()); result != 0 || !slices.Equal(first.made, second.made) {
			t.Fatalf("read again with result %d: %q, want %q", result, second.made, first.made)
		}
	})
}
