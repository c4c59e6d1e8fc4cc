package sim

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// diaryType appends each request to its state. Every client writes a prefix of diaryText.
	diaryType = "sim/diary"
	diaryText = "abcdefgh"
)

// replayModel is guarded by world.mu.
type replayModel struct {
	clean        uint64         // a restore point before any request to a diary
	acknowledged map[string]int // by key
}

// prepareDiaries makes the job keep its input. Version 2 has a bug, and the run ends with a restore
// that replays all requests on version 1.
func (p *plan) prepareDiaries(*rand.Rand) {
	p.points.KeepInput, p.points.KeepFor = true, 1000*time.Hour
	p.atLeast("deploys", 3)
}

func diaryFunctions(*world) runtimetest.Module {
	return runtimetest.Module{{Type: diaryType, States: []string{"text"}, Run: writeDiary}}
}

// withBug gives version 2 a diary that writes upper case.
func withBug(m runtimetest.Module, digest string) runtimetest.Module {
	at := slices.IndexFunc(m, func(f runtimetest.Function) bool { return f.Type == diaryType })
	if at >= 0 && digest == "proof-2" {
		m[at].Run = func(c *runtimetest.Call) error {
			c.Value = bytes.ToUpper(c.Value)
			return writeDiary(c)
		}
	}
	return m
}

func writeDiary(c *runtimetest.Call) error {
	c.Set(0, slices.Concat(c.States[0], c.Value))
	return nil
}

// startDiary starts a client, or first keeps the clean point.
func (w *world) startDiary() bool {
	if w.epochs == 0 || !w.idle() {
		return false
	}
	w.mu.Lock()
	clean, key := w.replays.clean, fmt.Sprint("diary-", w.left["diaries"])
	w.mu.Unlock()
	if clean == 0 {
		w.wishFor("keep a point", func(ctx context.Context, jobs *jobmanager.Manager) error {
			kept, err := jobs.CreateRestorePoint(ctx, jobName, "")
			w.mu.Lock()
			defer w.mu.Unlock()
			if err == nil {
				w.replays = replayModel{kept.Checkpoint, map[string]int{}}
			}
			return err
		})
		return false
	}
	w.clients.Go(func() {
		for n, try := 0, 0; n < len(diaryText) && try < 4*len(diaryText) && w.scheduler.hold(nil, client, "client/"+key) != died; try++ {
			call := &router.Call{Namespace: "default", Type: diaryType, Key: []byte(key), Body: []byte{diaryText[n]}, Idempotency: fmt.Sprint(n)}
			if answer, err := w.dispatch(try, requestTimeout, call); err == nil && answer.Problem == nil {
				n++
				w.mu.Lock()
				w.replays.acknowledged[key] = n
				w.mu.Unlock()
			}
		}
	})
	return true
}

// checkDiaries checks that a state has each acknowledged request once, and in order.
func (w *world) checkDiaries(m *checkpoint.Manifest, values map[stateKey][]byte) {
	w.mu.Lock()
	missing := maps.Clone(w.replays.acknowledged)
	w.mu.Unlock()
	w.undo.replaying, w.undo.damaged = len(m.Replay.Files) > 0, false
	for k, text := range values {
		if !strings.HasPrefix(k.key, "diary-") {
			continue
		}
		if !strings.HasPrefix(diaryText, strings.ToLower(string(text))) {
			w.violate("replay", "manifest %d has %q for %s", m.Number, text, k.key)
		}
		w.undo.damaged = w.undo.damaged || !strings.HasPrefix(diaryText, string(text))
		if len(text) >= missing[k.key] {
			delete(missing, k.key)
		}
	}
	if len(missing) > 0 && !w.undo.replaying {
		w.violate("replay", "manifest %d lacks acknowledged requests: %v", m.Number, missing)
	}
}

var replayOptions = replayplan.Options{Input: replayplan.Input{RepeatedOutput: replayplan.Publish, AcceptRepeats: true}}

// judgeReplay checks that a replay with the fixed code leaves no trace of the bug.
func (w *world) judgeReplay() {
	if !w.undo.damaged {
		return
	}
	request := jobmanager.RestoreRequest{At: fmt.Sprint(w.replays.clean), ErasedRecords: "skip", Options: replayOptions}
	request.KeepCode = true
	w.deploy(w.plan.parallelism, 1)
	w.until(w.idle)
	var failure error
	w.wishFor("replay with the fixed code", func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, failure = jobs.Restore(ctx, jobName, request)
		return failure
	})
	if !w.until(func() bool { return w.idle() && !w.undo.replaying }) || w.undo.damaged {
		w.violate("replay", "the state differs from that of the good version (replaying: %v, restore: %v)", w.undo.replaying, failure)
	}
	w.reach("replay of a bad version")
}
