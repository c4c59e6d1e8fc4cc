package taskmanager

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestAWayToKafkaThatComesAndGoesIsWatchedWhenTasksHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tell func(error) // nil: nobody watches
		m := New(wire.NewNetwork().Join("taskmanager"), Config{Log: slog.New(slog.DiscardHandler), Watch: func(ctx context.Context, _ functions.Cluster, to func(error)) {
			tell = to
			<-ctx.Done()
			tell = nil
		}})
		m.group = &errgroup.Group{}
		m.deployments[wire.Attempt{}] = &deployment{worker: &worker{manager: m}, needs: map[string]functions.Cluster{"near": {}}}
		m.keepLookouts(t.Context(), time.Now())
		clear(m.deployments)
		synctest.Wait()
		away := errors.New("away")
		for i, look := range []struct {
			err       error
			then      time.Duration
			unreached int
		}{{away, time.Hour, 1}, {nil, time.Hour, 0}, {away, time.Second, 1}, {nil, healedAfter / 2, 1}, {nil, healedAfter / 2, 0}, {away, missedFor, 0}} {
			if tell == nil {
				t.Fatalf("there is no look %d", i)
			}
			tell(look.err)
			m.sighted()
			time.Sleep(look.then)
			m.keepLookouts(t.Context(), time.Now())
			synctest.Wait()
			if got := m.unreached(healedAfter); len(got) != look.unreached || look.err == nil && len(m.unreached(0)) > 0 {
				t.Errorf("%v after look %d it misses %v", look.then, i, got)
			}
		}
		if tell != nil {
			t.Error("it is watched for ever")
		}
	})
}
