package restores

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/replays"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// commitWait limits the wait for a checkpoint with the latest input, because the job may be broken.
	commitWait = 2 * time.Second
	// replayWait is how long a restore waits for its replay, so that a short one has ended when it returns.
	replayWait = 10 * time.Second
)

// keepsInput reports whether the job has kept input at any time since a point.
func keepsInput(info *master.Info, then *snapshots.Snapshot) bool {
	m := info.Manifest
	return then.Version.Job.RestorePoints.KeepInput || len(then.Manifest.Replay.Files) > 0 ||
		m != nil && (m.Input.From != 0 || m.Input.Count != then.Manifest.Input.Count)
}

// planInput counts the kept input, and lists the choices that its replay needs.
func (s *Service) planInput(ctx context.Context, h *master.Handle, p *planned) error {
	if !keepsInput(p.info, p.then) {
		if p.Skips() || p.RepeatedOutput == replayplan.Skip || p.FailedRequests == replayplan.Replay || p.Order != "" {
			return refuse("job %s keeps no input, so the options for its replay do not apply; nothing was changed\n"+
				"for later restores, set restorePoints.keepInput: true", h.Name)
		}
		return nil
	}
	plan := &replayplan.ReplayPlan{}
	skips, err := p.skips(plan)
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, commitWait)
	defer cancel()
	_ = h.CommitChanges(waiting) // only the counts depend on it
	latest, _, release, err := h.PinLatest(ctx)
	if err != nil {
		return err
	}
	defer release()
	selection := replays.Selection{Storage: s.Storage, Point: p.then.Manifest, Latest: latest, Names: p.info.Record.Dictionary(), Choice: inputlog.Choice{
		Skips: skips, Failed: p.FailedRequests == replayplan.Replay, Quiet: p.RepeatedOutput == replayplan.Skip, Gap: p.AcceptGap, Ingresses: p.continuous(),
		ByTime: p.Order == replayplan.ByTime,
	}}
	_, unknown := selection.Positions(ctx)
	if unknown != nil && (selection.Quiet || !errors.Is(unknown, checkpoint.ErrDamaged)) {
		return refuse("cannot read how far job %s has read its input: %v\nnothing was changed; if that persists, use --repeated-output publish", h.Name, unknown)
	}
	counts, err := selection.Count(ctx)
	if err == nil && (counts.Gap || unknown != nil) && len(selection.Ingresses) > 0 { // they would lack changes
		selection.Ingresses = nil
		counts, err = selection.Count(ctx)
	}
	if err != nil {
		return err
	}
	for _, id := range selection.Ingresses {
		delete(p.view.Schedules, id) // its runs are replayed instead of missed
	}
	p.input, p.view.Replay = &selection.Choice, plan
	return p.describeInput(counts)
}

// skips returns the input that this restore leaves out, if any, and then that of earlier ones.
func (p *planned) skips(plan *replayplan.ReplayPlan) (skips []inputlog.Skip, err error) {
	parse := func(text string, to *time.Time) (ms int64) {
		if at, ok := snapshots.ParseTime(text); ok {
			*to = at.UTC().Truncate(time.Millisecond)
			return max(at.UnixMilli(), 1)
		}
		if text != "" {
			err = refuse(`%q is not a time; write it like "10m ago", "14:30" or 2026-03-01T14:30:00Z`, text)
		}
		return 0
	}
	if p.Skips() {
		own := inputlog.Skip{From: parse(p.SkipFrom, &plan.SkipFrom), Until: parse(p.SkipUntil, &plan.SkipUntil), Handlers: p.SkipHandlers}
		for _, key := range p.SkipKeys {
			own.Keys = append(own.Keys, inputlog.HashKey([]byte(key)))
		}
		if !loading.HoldsInput(p.then.Manifest.Loads) {
			own.After = p.then.Manifest.Number
		}
		skips = append(skips, own)
	}
	for _, back := range p.info.Record.Returns {
		for _, skip := range back.Skips {
			if p.SkippedBefore != replayplan.Replay && back.From > p.then.Manifest.Number {
				skip.Through = back.From
				skips = append(skips, skip)
			}
		}
	}
	return skips, err
}

// versionsSince returns the versions that may have run since the point.
func (p *planned) versionsSince() []*registry.Version {
	r := p.info.Record
	versions := []*registry.Version{p.then.Version, r.Version(r.Current)}
	for _, point := range r.Points {
		if v := r.Version(point.Version); v != nil && point.Checkpoint > p.then.Manifest.Number {
			versions = append(versions, v)
		}
	}
	return versions
}

// continuous returns the ingresses whose records are kept, and which have read the same source in the
// same way in every version since the point. An unchanged schedule counts as one.
func (p *planned) continuous() (ids []string) {
	versions := p.versionsSince()
	for _, in := range p.target.Job.Ingresses {
		same := func(other functions.Ingress) bool {
			return other.ID == in.ID && inputlog.Keeps(&other) && maps.Equal(other.Settings.Values, in.Settings.Values) && other.Topics[0].Decoding == in.Topics[0].Decoding
		}
		if inputlog.Keeps(&in) && !slices.ContainsFunc(versions, func(v *registry.Version) bool { return !slices.ContainsFunc(v.Job.Ingresses, same) }) {
			ids = append(ids, in.ID)
		}
	}
	for _, s := range p.target.Job.Schedules {
		if !slices.ContainsFunc(versions, func(v *registry.Version) bool { return !slices.Contains(v.Job.Schedules, s) }) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func (p *planned) describeInput(c *replays.Counts) error {
	plan, earlier := p.view.Replay, c.Skipped
	plan.Requests, plan.Changes, plan.Failed, plan.Erased, plan.Commands = c.Requests, c.Records, c.Failed, c.Erased, c.Commands
	plan.Gap, plan.Dropped, plan.Omitted = c.Gap, max(c.Dropped, 0), c.Omitted
	plan.Refused, plan.WithoutStatus = c.Refused, c.Unknown
	if p.target.Job.Parallelism > 1 {
		plan.Rounds, plan.RoundsByTime = c.Rounds, c.RoundsByTime
	}
	if p.Skips() {
		plan.Skipped, earlier = c.Skipped[0], c.Skipped[1:]
		if plan.Skipped == 0 {
			return refuse("no kept input since %s meets all --skip conditions; nothing was changed\n"+
				"the plan without them lists the handlers; times are in UTC, and records that a source delivers again cannot be left out", p.view.Point)
		}
		for _, item := range slices.Concat(p.SkipHandlers, p.SkipKeys) {
			if !c.Matched[item] && !c.Matched[inputlog.HashKey([]byte(item))] {
				return refuse("no kept input for %q meets the other --skip conditions; nothing was changed\ncorrect it, or remove it", item)
			}
		}
	}
	for _, n := range earlier {
		plan.SkippedBefore += n
	}
	gaps := missingInput(plan, p.ErasedRecords == replayplan.Skip)
	p.need(len(gaps) > 0 && !p.AcceptGap, "--accept-gap", strings.Join(gaps, "; "))
	p.need(plan.SkippedBefore > 0 && p.SkippedBefore == "", "--skipped-before replay|skip", "an earlier restore has left out some of the input")
	return nil
}

// missingInput lists the reasons why a replay lacks input.
func missingInput(plan *replayplan.ReplayPlan, skipsErased bool) (reasons []string) {
	if plan.Gap {
		reasons = append(reasons, "input since the point is missing, because restorePoints.maxInput was reached, keepInput was off, or a file is damaged")
	}
	if len(plan.Omitted) > 0 {
		reasons = append(reasons, "the requests that restorePoints.omitRequests lists were not kept, so their effects are lost")
	}
	if plan.Erased > 0 && !skipsErased {
		reasons = append(reasons, "the input of erased keys is gone, so other keys lose its effects")
	}
	return reasons
}

func (p *planned) need(needed bool, flag, reason string) {
	if needed {
		p.view.Replay.Needs = append(p.view.Replay.Needs, replayplan.ReplayChoice{Flag: flag, Reason: reason})
	}
}

// undecided refuses a restore whose plan, which may be nil, needs a choice.
func undecided(plan *replayplan.ReplayPlan) error {
	if plan == nil || len(plan.Needs) == 0 {
		return nil
	}
	text := "the replay needs your choice; nothing was changed"
	for _, need := range plan.Needs {
		text += "\nadd " + need.Flag + ": " + need.Reason
	}
	return refuse("%s", text)
}

// awaitReplay returns what the job is still waiting for after replayWait, or "".
func awaitReplay(ctx context.Context, h *master.Handle) string {
	for began := time.Now(); len(h.LatestManifest().Replay.Files) > 0; time.Sleep(master.SettlePoll) {
		if time.Since(began) > replayWait || ctx.Err() != nil {
			return "the end of its replay; weir jobs " + h.Name + " shows the progress"
		}
	}
	return ""
}
