package sqlquery

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
)

func TestBusyTenantLeavesRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, codes := NewRunner(Limits{}), make(chan string, maxQueued+1)
		var queries sync.WaitGroup
		for range cap(codes) {
			queries.Go(func() {
				err := r.Admit(t.Context(), "busy", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
				if e, ok := errors.AsType[*Error](err); ok {
					codes <- e.Code
				}
			})
		}
		synctest.Wait()
		if err := r.Admit(t.Context(), "other", func(context.Context) error { return nil }); err != nil || len(codes) != 1 {
			t.Errorf("another tenant got %v after %d refusals, want success after 1", err, len(codes))
		}
		queries.Wait()
		counts := map[string]int{}
		for len(codes) > 0 {
			counts[<-codes]++
		}
		if ran := DefaultConcurrency - 1; counts[CodeLimit] != ran || counts[CodeBusy] != cap(codes)-ran || len(r.queue.tenants) > 0 {
			t.Errorf("outcomes %v, remaining tenants %v", counts, r.queue.tenants)
		}
	})
}
