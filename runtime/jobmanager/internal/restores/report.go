package restores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// summaryLimit is the number of calls or requests of each kind in the response to a restore or an acknowledgement.
const summaryLimit = 20

// An acknowledgement waits for the timers that follow the last decision, which usually take at most 10 seconds.
const timerWait, timerPoll = 12 * time.Second, 500 * time.Millisecond

// meanings has the kinds of changed answers, most serious first.
var meanings = []struct {
	kind report.Kind
	text string
}{
	{report.KeptRefused, "refused at first, but not in the replay; each is now a dead letter, and has had no effect"},
	{report.OtherStatus, "with another status than the client got; the state follows the new one"},
	{report.OtherReply, "with another reply than the client got, such as another ID or amount"},
	{report.NoReply, "answered at first, but still waiting for a held reply in the replay"},
	{report.Overtook, "may have run out of order with the result of a held call, so the state of these keys may differ"},
}

// Report returns the report of a job's last replay, with at most limit calls or requests of each kind.
func (s *Service) Report(ctx context.Context, job string, limit int) (view replayplan.RestoreReport, _ error) {
	h, err := s.Jobs.Find(job)
	if err != nil {
		return view, err
	}
	c, err := s.Snapshots.Open(ctx, h, "")
	if err != nil {
		return view, err
	}
	defer c.Release()
	r := c.Manifest.Report
	if r.Time == 0 {
		return view, nil
	}
	view = replayplan.RestoreReport{
		Restored: time.UnixMilli(r.Time).UTC(), Point: r.Point, Replaying: replaying(c.Manifest),
		HoldsCalls: r.Open() && r.HoldsCalls, Unchecked: r.Counts[string(report.Unchecked)],
		Gap: r.Counts[string(report.Gap)] > 0, Missing: r.Counts[string(report.Missing)],
	}
	view.NewOffsets = r.Resumed != 0 && r.Backup == 0
	if r.Backup != 0 {
		view.Backup = time.UnixMilli(r.Backup).UTC()
	}
	if until := time.UnixMilli(c.Manifest.RanAt + r.HoldsFor).UTC(); r.HoldsCalls && r.HoldsFor > 0 && !view.Replaying && until.After(time.Now()) {
		view.HoldsUntil = until
	}
	if !r.Open() {
		view.Acknowledged = time.UnixMilli(r.Acknowledged).UTC()
	}
	if slices.ContainsFunc(h.Points(), func(p registry.Point) bool { return p.Checkpoint == r.Undo }) {
		view.Undo = r.Undo
	}
	if mayHaveCalls(c) {
		calls, err := c.ReplayCalls(ctx, statequery.CallQuery{Job: c.Job, Limit: limit})
		if err != nil {
			return view, err
		}
		view.Calls, view.RepeatedCalls = &calls, !r.HoldsCalls
	}
	view.Answers, err = changedAnswers(ctx, c, limit)
	if last := len(view.Answers) - 1; last >= 0 && view.Answers[last].Kind == string(report.Overtook) {
		view.Answers, view.Overtook = view.Answers[:last], &view.Answers[last]
	}
	return view, err
}

func replaying(m *checkpoint.Manifest) bool {
	return len(m.Replay.Files) > 0 || loading.ReplaysBackup(m.Loads)
}

func mayHaveCalls(c *snapshots.Snapshot) bool {
	return c.Manifest.Report.HoldsCalls || len(c.Job.Services) > 0
}

func changedAnswers(ctx context.Context, c *snapshots.Snapshot, limit int) (answers []replayplan.ChangedAnswers, _ error) {
	r, byKind := c.Manifest.Report, map[report.Kind][]replayplan.ReplayedRequest{}
	if len(r.Counts) == 0 {
		return nil, nil
	}
	err := c.Scan(ctx, stored.Filter{Kinds: []*stored.Kind{stored.Difference}}, stored.Each(func(e *stored.Entry) error {
		d, err := report.Parse(e.Value)
		if e.Expires == r.Expires {
			function, key := functions.UserAddress(e.Function, e.Owner)
			byKind[d.Kind] = append(byKind[d.Kind], replayplan.ReplayedRequest{
				Time: time.UnixMilli(d.Time).UTC(), Function: function.String(), Handler: d.Handler, Key: string(key), Before: d.Before, After: d.After,
			})
		}
		return err
	}))
	for _, m := range meanings {
		total, all := r.Counts[string(m.kind)], byKind[m.kind]
		if total == 0 {
			continue
		}
		slices.SortFunc(all, func(a, b replayplan.ReplayedRequest) int {
			return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Function, b.Function), cmp.Compare(a.Key, b.Key))
		})
		answers = append(answers, replayplan.ChangedAnswers{
			Kind: string(m.kind), Meaning: m.text, Total: total, Stored: int64(len(all)), Requests: append([]replayplan.ReplayedRequest{}, all[:min(limit, len(all))]...),
		})
	}
	return answers, err
}

// Acknowledge closes a job's report, unless it is closed, and returns it.
func (s *Service) Acknowledge(ctx context.Context, job string) (view replayplan.RestoreReport, _ error) {
	h, err := s.Jobs.Find(job)
	if err != nil {
		return view, err
	}
	err = s.tryAcknowledge(ctx, h)
	for began := time.Now(); errors.Is(err, errTooEarly) && time.Since(began) < timerWait && ctx.Err() == nil; {
		time.Sleep(timerPoll)
		err = s.tryAcknowledge(ctx, h)
	}
	if errors.Is(err, errTooEarly) {
		err = notAcknowledged("job %s still has timers, calls or paused runs that can repeat calls from before the restore; nothing was changed\n"+
			"resume or cancel its paused runs, and let it run until weir jobs %[1]s shows no pending calls, and weir restore-report %[1]s lists none as not made yet", h.Name)
	}
	if err != nil {
		return view, err
	}
	return s.Report(ctx, job, summaryLimit)
}

func (s *Service) tryAcknowledge(ctx context.Context, h *master.Handle) error {
	c, err := s.Snapshots.Open(ctx, h, "")
	if err != nil {
		return err
	}
	defer c.Release()
	if !c.Manifest.Report.Open() {
		return nil
	}
	return acknowledge(ctx, h, c)
}

var errTooEarly = errors.New("the work that follows the decisions has not ended")

// checkTimers returns errTooEarly if a timer that fired before the restore has yet to fire again.
func checkTimers(ctx context.Context, c *snapshots.Snapshot) error {
	waits := false
	err := c.Scan(ctx, stored.Filter{Kinds: []*stored.Kind{stored.Timer}}, stored.Each(func(e *stored.Entry) error {
		waits = waits || e.Delayed.FiredBefore()
		return nil
	}))
	if err == nil && waits {
		return errTooEarly
	}
	return err
}

// acknowledge closes the report of c. It reads the state while the job runs, so the pause is short.
func acknowledge(ctx context.Context, h *master.Handle, c *snapshots.Snapshot) error {
	seen, closed := c.Manifest, *c.Manifest
	if replaying(seen) {
		return notAcknowledged("job %s has not finished its replay, so the report is incomplete; nothing was changed\n"+
			"let the job run until weir jobs %[1]s shows no replay", h.Name)
	}
	if seen.Report.HoldsCalls { // their callers could time out, and pay in another way
		calls, err := c.ReplayCalls(ctx, statequery.CallQuery{Job: c.Job})
		if err != nil {
			return err
		}
		if calls.TotalHeld > 0 {
			return notAcknowledged("job %s has %d held call(s); nothing was changed\n"+
				"send, complete or drop them first; see weir calls list %[1]s", h.Name, calls.TotalHeld)
		}
		if calls.Unsettled && calls.TotalUnmade > 0 && rules.AcknowledgementGuardsCalls.In(c.Job) {
			return errTooEarly
		}
		if err := checkTimers(ctx, c); err != nil {
			return err
		}
	}
	now := time.Now()
	facts.AcknowledgeReport(&closed, now)
	files, release, err := h.Workspace(ctx)
	if err != nil {
		return err
	}
	defer release()
	delta, err := files.Create(ctx, func(w *checkpoint.Writer) error { return expireEntries(ctx, c, closed.Report.Expires, w) })
	if err != nil {
		return err
	}
	return h.RewriteAndWait(ctx, master.Rewrite{Detail: "the report of the restore was acknowledged", Apply: func(_ context.Context, e *rewrite.Edit) error {
		m := e.Manifest
		if m.Restored != seen.Restored || !maps.Equal(m.Report.Counts, seen.Report.Counts) || !slices.Equal(m.Erasures, seen.Erasures) || !m.Report.Open() {
			return notAcknowledged("the report of job %s has just changed; nothing was changed\nread it with weir restore-report %[1]s, and try again", h.Name)
		}
		e.AddDelta(delta)
		facts.AcknowledgeReport(m, now)
		return nil
	}})
}

// expireEntries writes a delta that gives the entries of an open report an expiry.
func expireEntries(ctx context.Context, c *snapshots.Snapshot, expires int64, w *checkpoint.Writer) error {
	return c.Scan(ctx, stored.Filter{Kinds: []*stored.Kind{stored.Difference, stored.UnmadeCall, stored.DecidedCall, stored.DivergedRun}}, func(entries stored.Group) error {
		var out *statestore.BlockWriter
		var group functions.KeyGroup
		for e := range entries {
			if e.Expires != 0 {
				continue
			}
			if out == nil {
				out, group = statestore.NewBlockWriter(e.Group, nil), e.Group
			}
			if e.Expires = expires; e.Kind == stored.DivergedRun && (string(e.Item) == sentcall.PauseItem || string(e.Item) == sentcall.MarkItem) {
				e.Expires = 1 // the task may have deleted it since, and nothing would end that pause again
			}
			out.Add(&e.Entry)
		}
		if out == nil {
			return nil
		}
		return w.Section(checkpoint.KindDelta, 0, group, "", out.Bytes())
	})
}

func notAcknowledged(format string, args ...any) error {
	return status.Error(status.Conflict, "cannot-restore", "the report cannot be acknowledged yet", fmt.Sprintf(format, args...))
}
