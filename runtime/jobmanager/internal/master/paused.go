package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/workflow"
)

// recountInterval is the least time between two scans for a job's paused runs.
const recountInterval = time.Minute

// pausedRuns supplies Manifest.PausedRuns if a manifest lacks it. It reads that checkpoint's runs in
// the background, and adds the changes since.
type pausedRuns struct {
	handle    *Handle
	store     *jobstore.Store
	pinned    pins
	recount   *recount // nil if none applies to the latest manifest
	scanning  bool
	notBefore time.Time
}

type recount struct {
	term uint64
	sum  int64 // committed changes, plus the result of the scan if done is set
	done bool
}

// count returns the number as of the latest manifest.
func (p *pausedRuns) count() (n int64, known bool) {
	switch m, r := p.store.Manifest(), p.recount; {
	case m == nil:
		return 0, false
	case m.PausedRuns != nil:
		return *m.PausedRuns, true
	case r != nil && r.done && r.term == p.store.Term():
		return r.sum, true
	default:
		return 0, len(m.Snapshots) == 0 || len(p.snapshot().Workflows()) == 0
	}
}

func (p *pausedRuns) snapshot() *statequery.Snapshot {
	return &statequery.Snapshot{Manifest: new(*p.store.Manifest()), Dictionary: *p.store.Record().Dictionary()}
}

// before returns the count to which an epoch adds, or nil if it is unknown. A scan in progress then
// gets the epoch's change.
func (p *pausedRuns) before(e *coordinator.Epoch) *int64 {
	if n, known := p.count(); known {
		p.recount = nil
		return &n
	}
	if change := e.PausedRuns(new(int64)); change == nil {
		p.recount = nil
	} else if p.recount != nil {
		p.recount.sum += *change
	}
	return nil
}

// endTurn starts a scan if the count is unknown.
func (p *pausedRuns) endTurn(ctx context.Context) {
	s := p.store
	if _, known := p.count(); known || s.Manifest() == nil || p.scanning || time.Now().Before(p.notBefore) || s.Version().Shadow != nil {
		return
	}
	state, r := p.snapshot(), &recount{term: s.Term()}
	state.Pool = statequery.NewPool(p.handle.env.Storage)
	p.recount, p.scanning, p.pinned[state.Manifest] = r, true, true
	p.handle.env.Background.Go(func() error {
		n, err := countPaused(ctx, state)
		p.handle.post(func(context.Context, *master) error {
			delete(p.pinned, state.Manifest)
			p.scanning, p.notBefore = false, time.Now().Add(recountInterval)
			r.sum, r.done = r.sum+n, err == nil
			if err != nil {
				p.handle.log.Warn("cannot count the paused workflow runs; retrying later", "err", err)
			}
			return nil
		})
		return nil
	})
}

func countPaused(ctx context.Context, state *statequery.Snapshot) (n int64, err error) {
	err = state.Runs(ctx, statequery.RunScan{Workflows: state.Workflows(), Now: time.Now().UnixMilli()}, func(runs []statequery.Run) error {
		for i := range runs {
			if runs[i].Status == workflow.Paused {
				n++
			}
		}
		return nil
	})
	return n, err
}

// forget discards a scan whose checkpoint is being rewritten.
func (p *pausedRuns) forget() { p.recount, p.notBefore = nil, time.Time{} }
