package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// oldLetters counts the open dead letters that releases before 0.3.0 wrote. Checkpoints do not count
// them, so it reads the topics in the background.
type oldLetters struct {
	open      uint64
	known     bool
	exact     bool // the tasks were running, and could say which letters those releases had redriven
	scanning  bool
	recounts  int // a scan that overlaps a recount is outdated
	notBefore time.Time
}

// endTurn starts a scan if the job may have such letters, and their number is unknown.
func (o *oldLetters) endTurn(ctx context.Context, h *Handle, s *jobstore.Store, state lifecycle.JobState) {
	running := state == lifecycle.Running
	if o.known && (o.open == 0 || o.exact || !running) || o.scanning || s.Manifest() == nil || h.env.CountOldLetters == nil || time.Now().Before(o.notBefore) {
		return
	}
	if first := &s.Record().Versions[0]; first.Number == 1 && first.KnowsCompatibility && len(s.Record().Inherited()) == 0 {
		o.known = true
		return
	}
	o.scanning = true
	recounts := o.recounts
	h.env.Background.Go(func() error {
		n, err := h.env.CountOldLetters(ctx, h.Name)
		h.post(func(context.Context, *master) error {
			o.scanning = false
			if err != nil {
				o.notBefore = time.Now().Add(recountInterval)
				h.log.Info("cannot count the dead letters of earlier releases; retrying later", "err", err)
			} else if recounts == o.recounts {
				o.open, o.known, o.exact = n, true, running
			}
			return nil
		})
		return nil
	})
}

// RecountOldLetters must follow a change to the letters that checkpoints do not count.
func (h *Handle) RecountOldLetters() {
	h.post(func(_ context.Context, j *master) error {
		o := &j.status.oldLetters
		o.known = o.known && o.open == 0
		o.recounts++
		return nil
	})
}
