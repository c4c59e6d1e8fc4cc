package disk_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/statestore/disk"
)

func TestTheCacheShrinksUnderPressureAndRegrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, shared, limit = 10_000, 2 << 20, 512 << 20
		var free atomic.Int64
		budget := membudget.New(membudget.Config{Limit: limit, Free: free.Load, Log: slog.New(slog.DiscardHandler)})
		space, err := disk.Open(t.TempDir(), disk.Config{Memory: shared, Budget: budget})
		if err != nil {
			t.Fatal(err)
		}
		b := space.New(0, groups)
		defer closed(t, b)
		fill(t, b, 0, keys, 0)
		go budget.Run(t.Context())
		go space.Run(t.Context())
		for _, step := range []struct{ free, least, most int64 }{{0, 0, shared / 4}, {limit, shared * 9 / 10, shared}} {
			free.Store(step.free)
			for range 2 { // the second round reads after the free chunks have been discarded
				time.Sleep(time.Minute)
				if err := check(t, b, 0, keys, 0); err != nil {
					t.Fatal(err)
				}
			}
			if got := b.Resident(); got < step.least || got > step.most {
				t.Errorf("with %d bytes free, the backend has %d; want %d to %d", step.free, got, step.least, step.most)
			}
		}
	})
}
