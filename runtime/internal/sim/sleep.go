package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	idleAfter = time.Second
	// sleepyDelay is long enough for a job to sleep before its timer is due.
	sleepyDelay = 7 * time.Second
	// maxLull and maxLullSteps end a lull in which the job does not become idle.
	maxLull      = 3 * time.Second
	maxLullSteps = 600
)

// sleepState tracks scaling to zero.
type sleepState struct {
	drowsy   atomic.Bool  // the JobManager has started to put the job to sleep in this lull
	watchers atomic.Int64 // calls of awaitInput in progress

	lullEnd      time.Time
	lullLastStep int
	graceSteps   int // left of the lull after drowsy is set
	checked      map[wire.Attempt]bool
}

// beginLull suspends input, crashes and user operations until a random step of going to sleep, so
// that the next of them races with it.
func (w *world) beginLull() {
	s := &w.sleep
	s.drowsy.Store(false)
	s.lullEnd, s.lullLastStep, s.graceSteps = time.Now().Add(maxLull), w.scheduler.steps+maxLullSteps, w.random.IntN(60)
	w.scheduler.note("lull")
}

// lullStep takes one step of a lull, and reports whether there is a lull.
func (w *world) lullStep() bool {
	s := &w.sleep
	if s.drowsy.Load() {
		s.graceSteps--
	}
	if s.graceSteps < 0 || w.scheduler.steps >= s.lullLastStep || time.Now().After(s.lullEnd) {
		return false
	}
	if !w.one() {
		w.scheduler.note("time")
		time.Sleep(calmAdvance)
	}
	return true
}

// awaitInput implements jobmanager.Config.AwaitInput.
func (p *process) awaitInput(ctx context.Context, _ *functions.Job, in *functions.Ingress, positions []router.Position) error {
	p.world.sleep.watchers.Add(1)
	defer p.world.sleep.watchers.Add(-1)
	source, err := p.ingress(&taskmanager.IngressRequest{Spec: in, Tasks: 1, Positions: positions, Started: true})
	if err != nil {
		return err
	}
	for source.Poll(1) == nil {
		select {
		case <-source.Ready():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if p.roundTrip(ctx, "watch/"+in.ID) != proceed {
		return errBroker
	}
	return nil
}

func (w *world) asleep() bool { return w.sleep.watchers.Load() > 0 }

// checkSleep checks a durable file, if it is a job record that puts the job to sleep. Waiting for
// the end of the run would miss most errors, because any later input wakes the job.
func (w *world) checkSleep(name string, content []byte) {
	m := w.manifests.latest
	if !w.plan.has("lulls") || m == nil || !bytes.Contains(content, []byte(m.UID)) {
		return
	}
	_, text, found := bytes.Cut(content, []byte(`"sleep":`))
	if !found {
		return
	}
	var sleep struct {
		Attempt uint64
		wire.Quiet
	}
	err := json.NewDecoder(bytes.NewReader(text)).Decode(&sleep)
	if attempt := (wire.Attempt{Job: m.UID, Attempt: m.Attempt}); err == nil && sleep.Attempt == m.Attempt && !w.sleep.checked[attempt] {
		w.sleep.checked[attempt] = true
		err = w.maySleep(m, sleep.Due)
	}
	if err != nil {
		w.violate("sleep", "%s puts the job to sleep after manifest %d: %v", name, m.Number, err)
	}
}

// maySleep returns an error if a checkpoint has work before the wake-up time, which is 0 for never.
func (w *world) maySleep(m *checkpoint.Manifest, wakeAt int64) error {
	cut, err := w.expected(m)
	if err != nil {
		return err
	}
	if cut.under > 0 {
		return fmt.Errorf("%d messages are pending", cut.under)
	}
	for _, lane := range m.Lanes {
		for _, outbox := range lane.Outboxes {
			if w.logs.markers[lane.ID] < outbox.Number {
				return fmt.Errorf("outbox %d of lane %s is unpublished", outbox.Number, lane.ID)
			}
		}
	}
	values, err := w.state(m)
	for _, timer := range w.timersIn(values) {
		if !timer.Event && (wakeAt == 0 || timer.Due < wakeAt) {
			return fmt.Errorf("a timer is due at %d, but the job wakes at %d", timer.Due, wakeAt)
		}
		if timer.Event && m.EventTime != nil && timer.Due <= m.EventTime.Watermarks[windowType] {
			return fmt.Errorf("the watermark has passed a timer for %d", timer.Due)
		}
	}
	return err
}
