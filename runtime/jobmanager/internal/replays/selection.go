// Package replays selects the kept input that a restore replays. See [Selection].
package replays

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Selection applies an operator's choice to the input that a restore point lacks. A plan counts it
// while the job runs, and the restore copies it after the job's last checkpoint.
type Selection struct {
	inputlog.Choice
	Storage       checkpoint.Storage
	Point, Latest *checkpoint.Manifest
	Names         *functions.Dictionary

	pendingCalls map[string]bool // in Point, by their keys in the state; only Apply needs them
}

// Counts says what becomes of the input.
type Counts struct {
	Requests map[string]int64 // replayed, by inputlog.HandlerName
	Records  map[string]int64 // replayed, by ingress
	Skipped  []int64          // by the first of Choice.Skips that matches
	Matched  map[string]bool  // the handlers and keys of Choice.Skips that have selected input
	Failed   int64            // requests, whether or not they are replayed
	Omitted  map[string]int64 // requests that were not kept, by the item of Job.OmitRequests
	Refused  int64            // replayed requests that got a function's own 4xx
	Unknown  int64            // replayed requests whose answers were not kept
	Erased   int64
	Commands int64
	Answers  inputlog.Answers // to the requests that the point has accepted

	Rounds, RoundsByTime int64 // see inputlog.Rounds; only Count sets them

	Gap     bool
	Dropped int64 // the part of the gap that the job had kept
}

// Count returns what Apply would do.
func (s *Selection) Count(ctx context.Context) (*Counts, error) {
	byRequests, byTime := inputlog.Rounds{}, inputlog.Rounds{ByTime: true}
	counts, err := s.scanInOrder(ctx, func(e *inputlog.Entry) error {
		byRequests.Next(e)
		byTime.Next(e)
		return nil
	})
	if err == nil {
		counts.Rounds, counts.RoundsByTime = byRequests.Count, byTime.Count
	}
	return counts, err
}

// scanInOrder visits the entries as the tasks get them.
func (s *Selection) scanInOrder(ctx context.Context, visit func(*inputlog.Entry) error) (counts *Counts, _ error) {
	compactor := inputlog.Compactor{Next: visit}
	err := inputlog.InOrder(func(visit func(*inputlog.Entry) error) (err error) {
		counts, err = s.scan(ctx, visit)
		return err
	}, compactor.Add)
	if err == nil && compactor.HasTimed() { // otherwise Replay.Reached stands for the rest
		err = compactor.Flush()
	}
	return counts, err
}

// scanLog visits the entries after the point, and reports whether some may be missing.
func (s *Selection) scanLog(ctx context.Context, visit func(*inputlog.Entry) error) (gap bool, _ error) {
	log, after := s.Latest.Input, s.Point.Number
	files := slices.DeleteFunc(slices.Clone(log.Files), func(ref checkpoint.FileRef) bool { return ref.Number <= after })
	intactFrom, err := inputlog.ScanIntact(ctx, s.Latest.Over(s.Storage), files, func(e *inputlog.Entry) error {
		if e.Checkpoint <= after {
			return nil
		}
		return visit(e)
	})
	return log.From == 0 || max(log.From, intactFrom) > after+1, err
}

// scanPoint visits the entries that a point inside a replay has yet to replay. These include a Result
// that its tasks have passed while they still wait for the call, so that the call keeps its place.
func (s *Selection) scanPoint(ctx context.Context, visit func(*inputlog.Entry) error) error {
	return inputlog.ScanReplay(ctx, s.Storage, s.Point, func(_ int64, e *inputlog.Entry, passed bool) error {
		if passed && !e.Shared() {
			if e.Kind != inputlog.Result || e.Outcome().Cancelled || !s.pendingCalls[string(e.Message.Value)] {
				return nil
			}
			if !e.Outcome().Succeeded() { // its repetition may have taken effect
				e.Flags &^= inputlog.Known
			}
		}
		return visit(e)
	})
}

// scan visits the entries of the replay in order.
func (s *Selection) scan(ctx context.Context, visit func(*inputlog.Entry) error) (*Counts, error) {
	c := &Counts{Matched: map[string]bool{}, Requests: map[string]int64{}, Records: map[string]int64{}, Skipped: make([]int64, len(s.Skips))}
	c.Omitted = map[string]int64{}
	ledger, err := erased.Read(ctx, s.Storage, s.Latest)
	if err != nil {
		return nil, err
	}
	interrupted, err := inputlog.ReadReplay(ctx, s.Storage, s.Point)
	if err != nil {
		return nil, err
	}
	void := map[[16]byte]inputlog.Kind{}
	c.Answers = interrupted.Answers()
	c.Dropped = s.Latest.Input.Count - s.Point.Input.Count
	c.Gap, err = s.scanLog(ctx, func(e *inputlog.Entry) error {
		switch {
		case e.Counted():
			c.Dropped--
		case e.Kind == inputlog.Command:
			c.Commands++
		case e.Kind == inputlog.Failure || e.Kind == inputlog.Duplicate:
			void[origin(e.Message.Value)] = e.Kind
		case e.Kind == inputlog.Answered:
			c.Answers.Add(e)
		}
		return nil
	})
	take := func(e *inputlog.Entry) error {
		if e.Kind == inputlog.Request {
			c.Answers.MoveTo(e)
		}
		if s.selects(e, void[origin(functions.Ext(e.Message.Ext, tags.Origin))], ledger, c) {
			return visit(e)
		}
		return nil
	}
	if err == nil {
		err = s.scanPoint(ctx, take)
	}
	if err == nil {
		_, err = s.scanLog(ctx, take)
	}
	return c, err
}

func origin(b []byte) (id [16]byte) {
	copy(id[:], b)
	return id
}

// selects counts an entry, and reports whether it is replayed. outcome is 0 unless it had no effect.
func (s *Selection) selects(e *inputlog.Entry, outcome inputlog.Kind, ledger *erased.Ledger, c *Counts) bool {
	gone := e.Flags&inputlog.Removed != 0 || len(ledger.Erasures) > 0 && e.IsFor(func(function uint16, _, key []byte) bool {
		return slices.ContainsFunc(ledger.Of(s.Names.Functions[function], key), func(x *erased.Erasure) bool { return x.Checkpoint > e.Checkpoint })
	})
	skip := slices.IndexFunc(s.Skips, func(skip inputlog.Skip) bool { return skip.Matches(e, s.Names) })
	switch {
	case e.Kind == inputlog.Watermark: // without all Progress, it could make unread records late
		return !c.Gap
	case e.Kind == inputlog.Call: // without HoldsCalls, the replay may run on a release that lacks this kind
		return !gone && s.HoldsCalls
	case !e.Counted():
		call := e.Kind == inputlog.Result || e.Kind == inputlog.Reopened
		return !gone && (call || e.Kind == inputlog.Timer || e.Kind == inputlog.Progress || e.Kind == inputlog.Notice && skip < 0)
	case outcome == inputlog.Duplicate, e.Kind == inputlog.Record && !slices.Contains(s.Ingresses, string(e.Source)):
		return false
	case e.Kind == inputlog.Request && len(e.Source) > 0:
		c.Omitted[string(e.Source)]++
		return false
	case gone:
		c.Erased++
		return false
	case skip >= 0:
		c.Skipped[skip]++
		s.Skips[skip].Note(e, s.Names, c.Matched)
		return false
	case e.Kind == inputlog.Record:
		c.Records[string(e.Source)]++
		return true
	case outcome == inputlog.Failure:
		c.Failed++
		e.Flags |= inputlog.Failed
		if !s.Failed {
			return false
		}
	}
	if first, kept := inputlog.AnswerIn(e.Message.Ext); first.Refusal {
		c.Refused++
	} else if !kept {
		c.Unknown++
	}
	function, _ := functions.UserAddress(s.Names.Functions[e.Message.Target], e.Message.Key)
	c.Requests[inputlog.HandlerName(function, abi.PseudoHeader(e.Message.Ext, abi.HeaderHandler))]++
	return true
}

// Positions returns a replay with the positions of the latest checkpoint.
func (s *Selection) Positions(ctx context.Context) (*inputlog.Replay, error) {
	r := &inputlog.Replay{Quiet: s.Quiet, ByTime: s.ByTime}
	if _, catchingUp := loading.CatchingUp(s.Latest.Loads); !catchingUp && loading.HeldAt(s.Latest.Loads) == 0 {
		r.Until = s.Latest.RanAt
	}
	interrupted, unread := inputlog.ReadReplay(ctx, s.Storage, s.Latest)
	positions, err := offsets.AllPositions(ctx, s.Storage, s.Latest)
	if err := cmp.Or(unread, err); err != nil {
		return r, err
	}
	for _, p := range interrupted.Apply(positions) {
		if slices.Contains(s.Ingresses, p.Ingress) {
			r.Resume = append(r.Resume, p)
		}
	}
	r.Reached = append(positions, interrupted.Reached...)
	return r, nil
}

// Apply starts the replay in an edit that has returned to the point.
func (s *Selection) Apply(ctx context.Context, e *rewrite.Edit) error {
	replay, err := s.Positions(ctx)
	if err != nil && !errors.Is(err, checkpoint.ErrDamaged) { // an ingress that has missed changes reports that
		return err
	}
	if loading.HoldsInput(s.Point.Loads) {
		s.pendingCalls = map[string]bool{}
		if err := s.eachCall(ctx, e, s.Point, func(call *stored.Entry) { s.pendingCalls[string(call.Key)] = true }); err != nil {
			return err
		}
	}
	if err := s.listWork(ctx, e, replay); err != nil && !errors.Is(err, checkpoint.ErrDamaged) {
		return err
	}
	var counts *Counts
	entries, err := e.Create(ctx, func(w *checkpoint.Writer) error {
		return inputlog.Write(w, func(add func(*inputlog.Entry) error) (err error) {
			replay.Entries = 0
			counts, err = s.scanInOrder(ctx, func(e *inputlog.Entry) error { replay.Entries++; return add(e) })
			return err
		})
	})
	if err != nil {
		return err
	}
	replay.Answered = counts.Answers.List()
	description, err := e.Create(ctx, replay.Write)
	var gap *checkpoint.Warning
	if counts.Gap && !s.Gap {
		gap = &checkpoint.Warning{Checkpoint: e.Manifest.Number, Time: e.Manifest.Time, Warning: functions.Warning{
			Code: "replay-gap", Text: fmt.Sprintf("%d requests or changes were dropped after the restore was planned, and are not replayed; "+
				"to undo it, restore point %d", counts.Dropped, s.Latest.Number),
		}}
	}
	facts.Replay(e.Manifest, s.Point, []checkpoint.FileRef{description, entries}, len(replay.Unfinished)+len(replay.Decided) > 0, gap)
	facts.OpenReport(e.Manifest, s.Point.Number, s.Latest.Number, s.HoldsCalls)
	facts.ReportRepeatedWork(e.Manifest, s.Point, s.Quiet)
	missing := counts.Erased
	for _, n := range counts.Omitted {
		missing += n
	}
	facts.ReportMissingInput(e.Manifest, counts.Gap, missing)
	if err != nil || replay.Untimed {
		return err
	}
	return s.timeRuns(ctx, e)
}

// timeRuns collects the times of the runs' events. The runs of a point may be behind an earlier restore.
func (s *Selection) timeRuns(ctx context.Context, e *rewrite.Edit) (err error) {
	var times inputlog.Times
	if s.Point.Report.Open() {
		if times, err = inputlog.ReadTimes(ctx, s.Storage, s.Point); err != nil {
			return err
		}
	}
	if _, err := s.scanLog(ctx, func(e *inputlog.Entry) error { times.Add(e); return nil }); err != nil || times.Empty() {
		return err
	}
	file, err := e.Create(ctx, times.Write)
	facts.TimeRuns(e.Manifest, file)
	return err
}
