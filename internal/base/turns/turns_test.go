package turns_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/base/turns"
)

func TestNamespacesAlternateAndACallerMayLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q turns.Queue
		callers := []string{"a1", "a2", "a3", "a4", "b1", "x1", "b2", "c1"}
		events := make(chan string, len(callers))
		for _, name := range callers {
			timeout := time.Hour
			if name == "a2" || name == "x1" {
				timeout = time.Millisecond
			}
			go func() {
				ctx, cancel := context.WithTimeout(turns.For(t.Context(), name[:1]), timeout)
				defer cancel()
				release, err := q.Take(ctx)
				if err != nil {
					events <- "left"
					return
				}
				time.Sleep(time.Second)
				events <- name
				release()
			}()
			synctest.Wait()
		}
		began := time.Now()
		var order []string
		for range callers {
			order = append(order, <-events)
		}
		if got, want := strings.Join(order, " "), "left left a1 b1 c1 a3 b2 a4"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if took := time.Since(began); took != 6*time.Second {
			t.Errorf("6 turns of a second took %v", took)
		}
	})
}
