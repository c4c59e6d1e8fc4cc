package kafka_test

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestACommitTakesOneRequestAndStillFences(t *testing.T) {
	shared := &topic{random: rand.New(rand.NewPCG(1, 1))}
	lead := func(s checkpoint.Storage, term uint64, numbers ...uint64) *checkpoint.Log {
		log := checkpoint.OpenLog(s, "job")
		_, err := log.Latest(t.Context())
		for _, number := range numbers {
			err = errors.Join(err, log.Append(t.Context(), &checkpoint.Manifest{Number: number, Term: term}))
		}
		if err != nil {
			t.Fatal(err)
		}
		return log
	}
	first := start(t, shared)
	replaced, stops := lead(first.Storage, 1, 1), 0
	first.stops = func() { stops++ }
	if err := replaced.Append(t.Context(), &checkpoint.Manifest{Number: 2, Term: 1}); err != nil || stops != 2 {
		t.Errorf("%d stops, want only those before and after one append; error %v", stops, err)
	}
	reader := lead(start(t, shared).Storage, 1)
	if err := lead(start(t, shared).Storage, 2, 3, 4).Sweep(t.Context(), 4, func(string) bool { return false }); err != nil {
		t.Fatal(err)
	}
	if err := reader.Leads(t.Context()); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("a replaced leader may serve reads: %v", err)
	}
	if err := replaced.Append(t.Context(), &checkpoint.Manifest{Number: 3, Term: 1}); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("a replaced leader committed under a swept number: %v", err)
	}
}
