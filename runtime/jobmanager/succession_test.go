package jobmanager_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// stalledWrites blocks writes until a time.
type stalledWrites struct {
	checkpoint.Storage
	until time.Time
}

func (s stalledWrites) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if !backoff.Sleep(ctx, time.Until(s.until)) {
		return ctx.Err()
	}
	return s.Storage.Create(ctx, name, write)
}

func TestAStandbyGivesTheLeaderTimeAfterACommonOutageOfWrites(t *testing.T) {
	for outage := 2500 * time.Millisecond; outage < 10*time.Second; outage += time.Second {
		synctest.Test(t, func(t *testing.T) {
			storage := stalledWrites{&checkpoint.MemoryStorage{}, time.Now().Add(outage)}
			go hosthealth.Complain(t.Context(), storage.Storage, func() (uint64, string) { return 0, "it cannot write" })
			_, _, err := jobmanager.AwaitFailedLeader(t.Context(), storage, "standby")
			if after := time.Since(storage.until); err != nil || after < 3*time.Second {
				t.Errorf("the standby took over %v after an outage of %v (%v)", after, outage, err)
			}
		})
	}
}
