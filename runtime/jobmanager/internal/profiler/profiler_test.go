package profiler

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestRun(t *testing.T) {
	job := &functions.Job{Parallelism: 2, Modules: []functions.Module{{}}}
	for taskManagers, want := range map[string]string{
		"a b":    "{10 2 [a b] [{[0] 1 5} {[1] 1 5}] []} <nil>",
		"a old":  "covers 1 of 2 tasks",
		"old":    "upgrade them",
		"":       "did not respond",
		"a busy": "} busy",
	} {
		synctest.Test(t, func(t *testing.T) {
			sampling := false
			got := fmt.Sprint(Run(t.Context(), job, 10*time.Second, func(_ context.Context, q wire.Query) (all []*wire.Answer) {
				sampling = q.Profile.Lease > 0
				for name := range strings.FieldsSeq(taskManagers) {
					p := &wire.Profile{Tasks: 1, Functions: []string{name}, Stacks: []wire.ProfileStack{{Frames: []int{0}, Samples: 1, Nanos: 5}}}
					switch name {
					case "old":
						p = nil
					case "busy":
						p.Refusal = name
					}
					all = append(all, &wire.Answer{Profile: p})
				}
				return all
			}))
			if !strings.Contains(got, want) || sampling {
				t.Errorf("%q: got %s, want %s; still sampling: %t", taskManagers, got, want, sampling)
			}
		})
	}
}
