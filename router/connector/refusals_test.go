package connector_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// The storage fails after more steps in each round, so that crashes separate the stages of a refusal.
func TestRefusalIsCountedAndRedrivenOnceAcrossCrashes(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		const rounds = 24
		random := rand.New(rand.NewPCG(1, 0))
		s.Deploy(s.job())
		for round := range rounds {
			var steps atomic.Int64
			steps.Store(int64(round))
			s.db.LoseAcks.Store(random.Int64N(2))
			s.Fault(func(_, _ string) error {
				if steps.Add(-1) < 0 {
					return errors.New("storage is down")
				}
				return nil
			})
			s.order(fmt.Sprint(-1 - round))
			s.Crash()
			s.Fault(nil)
			s.Start()
			s.order()
			s.must(s.Jobs.Scale(t.Context(), "shop", 1+random.IntN(3), jobmanager.DeployOptions{}))
		}
		s.wantEveryRowOnce()
		for _, fixed := range []bool{false, true} {
			s.db.AllowNegative.Store(fixed)
			open := s.view().DeadLetters
			if done, err := s.Jobs.Redrive(t.Context(), "shop", nil); err != nil || open != rounds || done.Rewritten != rounds {
				t.Fatalf("redrove %+v of %d letters, want %d: %v", done, open, rounds, err)
			}
			s.order()
		}
		written := map[string]bool{}
		for _, r := range s.db.Rows() {
			if r.Value[0] == '-' {
				written[string(r.Value)] = true
			}
		}
		if extra := len(s.db.Rows()) - s.orders; extra != rounds || len(written) != rounds {
			t.Errorf("got %d redriven rows with %d values, want %d", extra, len(written), rounds)
		}
		s.wantLetters(nil)
	})
}
