package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// recountInterval is the least time between two scans for a job's paused runs.
const recountInterval = time.Minute

// pausedRuns supplies Manifest.PausedRuns and the counts of Manifest.Code if a manifest lacks them. It
// reads that checkpoint's runs in the background, and adds the changes since.
type pausedRuns struct {
	*core
	recount   *recount // nil if none applies to the latest manifest
	scanning  bool
	notBefore time.Time
}

type recount struct {
	term uint64
	sum  int64          // committed changes, plus the result of the scan if done is set
	code runcode.Counts // likewise
	done bool
}

// latest returns the latest manifest, which may be nil, with its counts if they are known.
func (p *pausedRuns) latest() *checkpoint.Manifest {
	m, r := p.store.Manifest(), p.recount
	switch {
	case m == nil || m.PausedRuns != nil:
		return m
	case r != nil && r.done && r.term == p.store.Term():
	case len(m.Snapshots) == 0 || len(p.snapshot().Workflows()) == 0:
		r = &recount{}
	default:
		return m
	}
	return facts.Recounted(*m, r.sum, r.code)
}

func (p *pausedRuns) snapshot() *statequery.Snapshot {
	return &statequery.Snapshot{Manifest: new(*p.store.Manifest()), Dictionary: *p.store.Record().Dictionary()}
}

// before returns the manifest to which an epoch adds. If its counts are unknown, a scan in progress
// gets the epoch's changes.
func (p *pausedRuns) before(e *coordinator.Epoch) *checkpoint.Manifest {
	m := p.latest()
	if change := e.PausedRuns(new(int64)); m.PausedRuns != nil || change == nil {
		p.recount = nil
	} else if p.recount != nil {
		p.recount.sum += *change
		p.recount.code.Merge(e.Code())
	}
	return m
}

// endTurn starts a scan if the count is unknown.
func (p *pausedRuns) endTurn(ctx context.Context) {
	s := p.store
	if m := p.latest(); m == nil || m.PausedRuns != nil || p.scanning || time.Now().Before(p.notBefore) || s.Version().Shadow != nil {
		return
	}
	state, r := p.snapshot(), &recount{term: s.Term()}
	state.Pool = statequery.NewPool(p.handle.env.Storage)
	p.recount, p.scanning, p.pinned[state.Manifest] = r, true, true
	p.notBefore = time.Now().Add(recountInterval)
	p.handle.env.Background.Go(func() error {
		n, code, err := countRuns(ctx, state)
		p.handle.post(func(context.Context, *master) error {
			delete(p.pinned, state.Manifest)
			p.scanning = false
			if !p.notBefore.IsZero() { // otherwise the scan was forgotten, and the next is due
				p.notBefore = time.Now().Add(recountInterval)
			}
			r.code.Merge(code)
			r.sum, r.done = r.sum+n, err == nil
			if err != nil {
				p.handle.log.Warn("cannot count the paused workflow runs; retrying later", "err", err)
			}
			return nil
		})
		return nil
	})
}

func countRuns(ctx context.Context, state *statequery.Snapshot) (paused int64, code runcode.Counts, err error) {
	err = state.Runs(ctx, statequery.RunScan{Workflows: state.Workflows(), Now: time.Now().UnixMilli()}, func(runs []statequery.Run) error {
		for i := range runs {
			if runs[i].Status == workflow.Paused {
				paused++
			}
			code.Note(runs[i].Module, &runs[i].Run, 1)
		}
		return nil
	})
	return paused, code, err
}

// Counted returns m, with its counts of runs if it is the latest manifest and they are known. An idle
// job writes no manifest after they have been counted.
func (h *Handle) Counted(ctx context.Context, m *checkpoint.Manifest) *checkpoint.Manifest {
	latest, err := ask(ctx, h, func(j *master) (*checkpoint.Manifest, error) { return j.paused.latest(), nil })
	if err != nil || latest == nil || latest.UID != m.UID || latest.Number != m.Number {
		return m
	}
	return latest
}

// forget discards a scan whose checkpoint is being rewritten, or gets other code.
func (p *pausedRuns) forget() { p.recount, p.notBefore = nil, time.Time{} }
