package runtime_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestStricterPolicyStopsShadowComparisons(t *testing.T) {
	for _, module := range []string{"v1", "v2"} {
		synctest.Test(t, func(t *testing.T) {
			var strict atomic.Bool
			c, denied := shadowCluster(t, nil), errors.New("denied")
			c.Admit = func(next, _ *functions.Job) error {
				if strict.Load() && next.Modules[0].Digest == module {
					return denied
				}
				return nil
			}
			next := startEcho(c)
			time.Sleep(time.Second)
			startShadow(t, c, next)
			shadowAfterRound(t, c)
			strict.Store(true)
			if view := shadowAfterRound(t, c); view.State != jobmanager.ShadowFailed || view.Detail != "denied" {
				t.Errorf("with %s denied, the shadow is %s: %s", module, view.State, view.Detail)
			}
		})
	}
}
