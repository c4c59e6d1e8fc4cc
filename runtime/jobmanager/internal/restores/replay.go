package restores

import (
	"context"
	"reflect"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// describeReplay compares the positions of a point with those of the erasures and the last checkpoint.
func (s *Service) describeReplay(ctx context.Context, h *master.Handle, info *master.Info, job *functions.Job, point *checkpoint.Manifest, view *RestoreView) error {
	ledger, err := s.Snapshots.Erasures(ctx, h)
	if err != nil {
		return err
	}
	live, err := offsets.Positions(ctx, s.Storage, point)
	if err != nil {
		return err
	}
	all, err := offsets.AllPositions(ctx, s.Storage, point)
	if err != nil {
		return err
	}
	earlier := api.AcceptedPairs(point)
	view.AcceptedFields = slices.DeleteFunc(api.AcceptedPairs(h.LatestManifest()), func(p api.AcceptedPair) bool { return slices.Contains(earlier, p) })
	view.Erasures = len(ledger.After(point.Number).Erasures)
	view.RereadsErased = slices.ContainsFunc(ledger.Erasures, func(e *erased.Erasure) bool {
		// A partition that the point lacks may be discovered again, or return with the next deployment.
		rewound := e.Checkpoint > point.Number || e.Restored != point.Restored
		return e.Ahead(job, live) || rewound && !e.Within(job, all)
	})
	if reflect.DeepEqual(job.Ingresses, info.Version.Job.Ingresses) {
		return nil
	}
	// Totals are kept by ID, so they lack what other ingresses have read from the same topics.
	now, err := s.lastPositions(ctx, h)
	behind := map[string]int64{}
	for _, p := range live {
		behind[p.Ingress] += max(0, offsets.Furthest(job, now, p)-p.Offset)
	}
	for id, counted := range view.Reread {
		view.Reread[id] = -1
		if n, known := behind[id]; known && err == nil { // a damaged checkpoint must not prevent the restore
			view.Reread[id] = max(counted, n)
		}
	}
	return nil
}

func (s *Service) lastPositions(ctx context.Context, h *master.Handle) ([]router.Position, error) {
	m, _, release, err := h.PinLatest(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	return offsets.AllPositions(ctx, s.Storage, m)
}

// chooseErased adds the user's choice for the records of erased keys, if the restore needs one.
func (v *RestoreView) chooseErased(r *Request) error {
	choice, snapshot := erased.Records(r.ErasedRecords), len(v.NewSnapshots) > 0
	v.RereadsErased = v.RereadsErased || snapshot && v.Erasures > 0
	switch {
	case choice != "" && choice != erased.SkipRecords && choice != erased.ReadRecords:
		return refuse("--erased-records must be skip or read, not %q; nothing was changed", choice)
	case !v.RereadsErased:
		return nil
	case choice == "" && !r.DryRun:
		return refuse("after %s, the job would read input from before an erasure again; nothing was changed\n"+
			"add --erased-records skip to skip the erased keys' records: other keys lose their effects, "+
			"and records for other keys or functions can still send the erased keys data\n"+
			"or add --erased-records read, and erase the keys again after the job has caught up", v.Point)
	case choice == erased.SkipRecords && snapshot:
		return refuse("the new snapshot of ingress %s does not show which rows precede an erasure; nothing was changed\n"+
			"use --erased-records read, and erase the keys again after the job has caught up", v.NewSnapshots[0])
	}
	v.ErasedRecords = choice
	return nil
}
