package memory_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// adoptAll makes a new backend adopt all it can, and returns the key groups that it could not.
func adoptAll(cfg memory.Config, from *memory.Backend) (next *memory.Backend, left []functions.KeyGroup) {
	from.Seal().Release()
	next = memory.New(cfg)
	for group := range functions.KeyGroup(functions.DefaultKeyGroups) {
		if !next.Adopt(group, from) {
			left = append(left, group)
		}
	}
	return next, left
}

func TestAdoptedKeyGroupsCountAgainstTheLimit(t *testing.T) {
	b := open(t, memory.Config{})
	for i := range 20_000 {
		write(t, b, entry(fmt.Sprint(i), strings.Repeat("v", 100)))
	}
	const limit = 1 << 20
	next, left := adoptAll(memory.Config{MaxBytes: limit}, b)
	defer next.Close()
	if len(left) == 0 || len(left) == functions.DefaultKeyGroups || next.Stats().Bytes > limit {
		t.Fatalf("%d key groups are left, %d bytes adopted, limit %d", len(left), next.Stats().Bytes, limit)
	}
	if keys := b.Stats().Keys + next.Stats().Keys; keys != 20_000 {
		t.Errorf("%d keys are in both", keys)
	}
	var err error
	for i := 0; err == nil && i < 20_000; i++ {
		e := entry(fmt.Sprint("more ", i), strings.Repeat("v", 100))
		err = next.Write([]statestore.Entry{e})
	}
	if !errors.Is(err, statestore.ErrFull) || next.Stats().Bytes > limit {
		t.Errorf("%d bytes, limit %d: %v", next.Stats().Bytes, limit, err)
	}
}

// Retaining every earlier arena, its holes, or its last deletes would far exceed the limit.
func TestKeyGroupsThatChangeTheirBackendAgainAndAgainTakeNoMoreMemory(t *testing.T) {
	const keys, share, rounds, limit = 20_000, 10, 100, 8 << 20
	b := memory.New(memory.Config{})
	var mapped []func() int64
	for round := range rounds {
		for i := range keys / share { // the key count is steady after the first rounds
			write(t, b, entry(fmt.Sprint(round, " ", i), strings.Repeat("v", 50+(i*round)%100)))
			gone := entry(fmt.Sprint(round-share, " ", i), "")
			gone.Present = false
			write(t, b, gone)
		}
		next, left := adoptAll(memory.Config{}, b)
		for _, group := range left {
			w := statestore.NewBlockWriter(group, nil)
			if err := b.Each(group, 1, func(e statestore.Entry) bool { w.Add(&e); return true }); err != nil {
				t.Fatal(err)
			}
			if err := next.Load(group, w.Bytes()); err != nil {
				t.Fatal(err)
			}
		}
		mapped = append(mapped, b.Mapped)
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		b = next
		sum := b.Mapped()
		for _, of := range mapped {
			sum += of()
		}
		if sum > limit || len(left) == functions.DefaultKeyGroups {
			t.Fatalf("round %d: %d bytes are mapped, %d of them counted; %d key groups were not adopted", round, sum, b.Stats().Bytes, len(left))
		}
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	for round, of := range mapped {
		if n := of(); n != 0 {
			t.Errorf("%d bytes of round %d are mapped after all", n, round)
		}
	}
}
