package main

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// replayFlags are the options of a restore's replay. Each is a query parameter of the same name.
type replayFlags struct {
	replayplan.Options
	set *pflag.FlagSet
}

func (f *replayFlags) register(cmd *cobra.Command) {
	f.set = pflag.NewFlagSet("", pflag.ContinueOnError)
	f.set.BoolVar(&f.KeepCode, "keep-code", false, "run the current version on the restored state, as after deploying a fix")
	f.set.BoolVar(&f.IgnoreVersions, "ignore-versions", false, "write rows regardless of their versionColumn, until the next deployment")
	f.set.BoolVar(&f.AcceptGap, "accept-gap", false, "restore although some input since the point is missing")
	f.set.BoolVar(&f.AcceptRepeats, "accept-repeats", false, "hold no service call, although a payment can then be made twice")
	f.set.BoolVar(&f.AcceptStaleRows, "accept-stale-rows", false, "undo a restore although upserted rows keep the values of its replay")
	f.set.StringVar(&f.RepeatedOutput, "repeated-output", "", "publish or skip what the replay appends to topics and tables")
	f.set.StringVar(&f.FailedRequests, "failed-requests", "", "replay or skip (the default) the requests that failed, were rejected or got a 5xx reply")
	f.set.StringVar(&f.SkippedBefore, "skipped-before", "", "replay or skip the input that an earlier restore has left out")
	f.set.StringVar(&f.Order, "order", "", "requests (the default), or time, which is faster but can swap requests that are less than half a second apart")
	f.set.StringVar(&f.SkipFrom, "skip-from", "", "leave out kept input from this time on; it must meet all --skip conditions")
	f.set.StringVar(&f.SkipUntil, "skip-until", "", "leave out kept input before this time")
	f.set.StringArrayVar(&f.SkipHandlers, "skip-handler", nil, "leave out kept input for FUNCTION or FUNCTION#HANDLER (repeatable)")
	f.set.StringArrayVar(&f.SkipKeys, "skip-key", nil, "leave out kept input for this key (repeatable)")
	cmd.Flags().AddFlagSet(f.set)
}

// each visits the values of the flags that are given.
func (f *replayFlags) each(visit func(flag *pflag.Flag, value string)) {
	f.set.VisitAll(func(flag *pflag.Flag) {
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			for _, value := range list.GetSlice() {
				visit(flag, value)
			}
		} else if flag.Changed {
			visit(flag, flag.Value.String())
		}
	})
}

func (f *replayFlags) extend(query string) (_ string, err error) {
	f.each(func(flag *pflag.Flag, value string) {
		if value == "" { // without the condition, more would be left out
			err = usererr.Usagef("--%s is empty; pass a value, or omit it", flag.Name)
		}
		words := strings.Split(flag.Name, "-")
		for i := 1; i < len(words); i++ {
			words[i] = strings.ToUpper(words[i][:1]) + words[i][1:]
		}
		query = cmp.Or(query, "?") + "&" + strings.Join(words, "") + "=" + url.QueryEscape(value)
	})
	return query, err
}

func (f *replayFlags) arguments() (text string) {
	f.each(func(flag *pflag.Flag, value string) {
		switch flag.NoOptDefVal {
		case "":
			text += " --" + flag.Name + " " + shellWord(value)
		case value:
			text += " --" + flag.Name
		}
	})
	return text
}

// confirmation returns the flags that carry out a plan, or that undo a restore.
func (f *replayFlags) confirmation(v *jobmanager.RestoreView) string {
	plan := cmp.Or(v.Replay, &replayplan.ReplayPlan{})
	if !v.DryRun && len(plan.Appends) > 0 {
		return " --repeated-output " + f.RepeatedOutput
	} else if !v.DryRun {
		return ""
	}
	f.SkipFrom, f.SkipUntil = plan.SkipFrom.Format(time.RFC3339Nano), plan.SkipUntil.Format(time.RFC3339Nano) // "10m ago" moves
	text := f.arguments()
	for _, need := range plan.Needs {
		flag, _, hasValue := strings.Cut(need.Flag, " ")
		text += " " + flag
		if hasValue {
			text += " CHOICE"
		}
	}
	return text
}

func (f *replayFlags) inputRows(t *table, plan *replayplan.ReplayPlan) {
	if plan == nil {
		return
	}
	counted := func(verb string, n int64, noun, rest string) {
		if n > 0 {
			t.row(verb, plural(n, noun)+printable(rest))
		}
	}
	if len(plan.Requests) == 0 {
		t.row("replays", "no requests")
	}
	for _, name := range slices.Sorted(maps.Keys(plan.Requests)) {
		counted("replays", plan.Requests[name], "request", " to "+strings.TrimSuffix(name, "#"))
	}
	for _, id := range slices.Sorted(maps.Keys(plan.Changes)) {
		counted("replays", plan.Changes[id], "record", " from "+id)
	}
	f.roundsRow(t, plan)
	verbs := map[string]string{"": "undecided", replayplan.Skip: "leaves out", replayplan.Replay: "including"}
	counted("keeps refused", plan.Refused, "request", " that got a function's own 4xx; one that would now succeed becomes a dead letter")
	counted("cannot check", plan.WithoutStatus, "request", " that Weir 0.5.0 kept without a status; one that was refused can now succeed, and is not reported")
	if f.FailedRequests == replayplan.Replay {
		counted("including", plan.Failed, "failed or rejected request", "; if a client has sent one again without the same Idempotency-Key, both take effect")
	} else {
		counted("leaves out", plan.Failed, "failed or rejected request", "; --failed-requests replay includes them")
	}
	counted(verbs[f.SkippedBefore], plan.SkippedBefore, "input", " that an earlier restore has left out")
	counted("leaves out", plan.Skipped, "input", " by the --skip conditions, which do not apply to records that are read again")
	for _, name := range slices.Sorted(maps.Keys(plan.Omitted)) {
		counted("loses", plan.Omitted[name], "request", " to "+strings.TrimSuffix(name, "#")+", which omitRequests lists")
	}
	counted("loses", plan.Erased, "input", " of erased keys")
	counted("loses", plan.Commands, "operator command", ": state edits, workflow repairs, and decisions on dead letters and calls")
	counted("loses", plan.Dropped, "input", " that the job no longer has")
	if plan.Gap && plan.Dropped == 0 {
		t.row("loses", "any input and timer firings that were not kept; calls from before keepInput was set get new idempotency keys")
	}
}

func (f *replayFlags) roundsRow(t *table, plan *replayplan.ReplayPlan) {
	const swaps = "requests that are less than half a second apart can swap"
	switch {
	case plan.Rounds == plan.RoundsByTime:
	case f.Order == replayplan.ByTime:
		t.row("takes", fmt.Sprintf("%s instead of %d, because of --order time; %s", plural(plan.RoundsByTime, "round"), plan.Rounds, swaps))
	default:
		t.row("takes", fmt.Sprintf("%s, each with a checkpoint, to keep requests in order; --order time takes %d, but %s", plural(plan.Rounds, "round"), plan.RoundsByTime, swaps))
	}
}

func (f *replayFlags) outputRows(t *table, v *jobmanager.RestoreView) {
	listed := func(verb, format string, ids []string) {
		if len(ids) > 0 {
			t.row(verb, fmt.Sprintf(format, strings.Join(ids, ", ")))
		}
	}
	if plan := v.Replay; plan != nil {
		listed("overwrites", "the rows of %s that the replay writes; rows that only the replaced state wrote stay", plan.Upserts)
		switch f.RepeatedOutput {
		case replayplan.Publish:
			listed("publishes again", "the output of the replay to %s; earlier output stays published", plan.Appends)
		case replayplan.Skip:
			listed("appends nothing", "to %s for work that had succeeded before; windows, and work that had failed or was pending, publish", plan.Appends)
		}
	}
	if f.IgnoreVersions {
		listed("ignores", "the versionColumn of %s, until the next deployment", v.Versioned)
	} else {
		listed("may drop", "replayed and later writes to %s, if a row's version ends up lower than before; --ignore-versions writes them", v.Versioned)
	}
}

func (f *replayFlags) choiceRows(t *table, plan *replayplan.ReplayPlan) {
	for i := 0; plan != nil && i < len(plan.Needs); i++ {
		t.row("needs", plan.Needs[i].Flag+": "+plan.Needs[i].Reason)
	}
}
