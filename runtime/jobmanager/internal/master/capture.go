package master

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Capture is a job's record and a checkpoint whose output is published. The files stay until Release.
// Unlike a savepoint in progress, it delays no other operation.
type Capture struct {
	Record   *registry.Record
	Manifest *checkpoint.Manifest
	Time     time.Time
	Release  func()

	quiescing *coordinator.Coordinator // that was asked for a checkpoint, if any
}

// captures holds the captures that wait for a quiescent checkpoint.
type captures map[*Capture]bool

// take pins the latest checkpoint.
func (c *Capture) take(job *core) {
	c.Record, c.Manifest, c.Time = new(*job.store.Record()), new(*job.store.Manifest()), time.Now()
	job.pinned[c.Manifest] = true
}

// quiesced must be called after an epoch with Request.Quiesce has committed.
func (waiting captures) quiesced(j *master) {
	for c := range waiting {
		if j.gate.allows(lifecycle.OpBackup) {
			c.take(j.core)
			delete(waiting, c)
		}
	}
}

// Capture waits up to limit for a checkpoint that a backup can copy. It does not wake or start the job.
func (h *Handle) Capture(ctx context.Context, limit time.Duration) (*Capture, error) {
	c := &Capture{}
	c.Release = func() {
		h.post(func(_ context.Context, j *master) error {
			delete(j.captures, c)
			delete(j.pinned, c.Manifest)
			return nil
		})
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	type progress struct {
		waitsFor string
		err      error
	}
	last := progress{waitsFor: "the checkpoint storage"}
	for ctx.Err() == nil {
		done := make(chan progress, 1)
		h.post(func(ctx context.Context, j *master) error {
			waitsFor, refused, err := c.advance(ctx, j)
			done <- progress{waitsFor, errors.Join(refused, err)}
			return err
		})
		next, err := reply(ctx, h, done)
		if err != nil && ctx.Err() != nil {
			break
		}
		if err = errors.Join(err, next.err); err != nil {
			c.Release()
			return nil, err
		}
		if last = next; last.waitsFor == "" {
			return c, nil
		}
		backoff.Sleep(ctx, SettlePoll)
	}
	c.Release()
	return nil, fmt.Errorf("it has waited %v for %s; see weir jobs %s", limit, last.waitsFor, h.Name)
}

// advance returns what the capture still waits for, or "". err ends the master's term.
func (c *Capture) advance(ctx context.Context, j *master) (waitsFor string, refused, err error) {
	if j.life.Inactive() && j.takeover == nil { // a failure makes the job forget its manifest
		if err := j.reread(ctx); err != nil {
			return "", err, nil
		}
	}
	if c.Manifest == nil {
		switch refused := j.gate.refusal(lifecycle.OpBackup); {
		case refused != nil:
			return "", refused, nil
		case !j.gate.allows(lifecycle.OpBackup):
			return "a deployment or a change of leader to end", nil, nil
		case j.store.Manifest() == nil:
			return "", j.noCheckpoint(), nil
		case needsRegroup(j.store):
			return "its key groups to be converted", nil, nil
		case j.life.Phase() != lifecycle.Idle && j.store.Manifest().LastEpoch() > 0 && mayRefuse(j.store):
			return "its destinations to take all output", nil, c.quiesce(ctx, j)
		}
		c.take(j.core)
	}
	switch {
	case !j.epochs.unpublishedThrough(c.Manifest.Number):
		return "", nil, nil
	case j.life.Phase() != lifecycle.Idle:
		return "its output to be published", nil, nil
	case j.store.Manifest() == nil:
		return "", j.noCheckpoint(), nil
	}
	pending, _ := j.store.PendingOutput(ctx)
	return "", fmt.Errorf("it is %s, and has output that may be unpublished: %s; resume it, or cancel it with --discard-output", j.life.State(), strings.Join(pending, ", ")), nil
}

// quiesce asks for a checkpoint that has the dead letters of all refused output. The functions pause
// for it, so it does not ask during an outage.
func (c *Capture) quiesce(ctx context.Context, j *master) error {
	current := j.epochs.coordinator
	if !j.life.Steady() || len(j.outages) > 0 || c.quiescing == current && current.Quiescing() {
		return nil
	}
	c.quiescing, j.captures[c] = current, true
	return j.step(ctx, coordinator.Asked{Request: coordinator.Request{Quiesce: true}})
}
