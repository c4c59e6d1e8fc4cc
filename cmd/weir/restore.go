package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// restoreFlags are shared by weir restore and weir rollback --with-state.
type restoreFlags struct {
	yes, dryRun, newSnapshot bool
	erasedRecords            string
	move                     offsetplan.Move
	replay                   replayFlags
}

func (f *restoreFlags) register(cmd *cobra.Command) {
	f.replay.register(cmd)
	cmd.Flags().BoolVar(&f.yes, "yes", false, "restore the state instead of printing the plan")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "print the plan without changing the job")
	cmd.Flags().BoolVar(&f.newSnapshot, "new-snapshot", false, "let a PostgreSQL ingress, which cannot rewind, read its tables again")
	moveFlags(cmd, &f.move)
	cmd.Flags().StringVar(&f.erasedRecords, "erased-records", "", "skip or read the records of erased keys, if input from before an erasure is read again")
}

func restoreCommand(s *shell) *cobra.Command {
	var at string
	var flags restoreFlags
	cmd := &cobra.Command{
		Use:   "restore JOB --at TIME|POINT",
		Short: "Return a job's code, state and input positions to an earlier moment",
		Long: `Without --yes, shows what is read and published again, and which input is lost. The state that a
restore replaces becomes a restore point, so you can undo it.`,
		Example: `  weir restore ad-billing --at "10m ago"
  weir restore ad-billing --at 4711 --yes`,
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if at == "" {
				return usererr.Usagef(`--at is missing; pass a time such as "10m ago", or a number from weir restore-points list %s`, args[0])
			}
			return flags.run(s, "restore", "at", at)(cmd, args)
		},
	}
	cmd.Flags().StringVar(&at, "at", "", `restore point or checkpoint number, or a time such as "10m ago" or 14:30 (UTC)`)
	flags.register(cmd)
	return cmd
}

// addWithState adds --with-state and --dry-run to weir rollback. dryRun plans a rollback without state.
func addWithState(s *shell, cmd *cobra.Command, to *int, dryRun func(*cobra.Command, []string) error) {
	var flags restoreFlags
	flags.register(cmd)
	withState := cmd.Flags().Bool("with-state", false, "also return state and input positions to the moment before the deployment")
	onlyCode := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *withState {
			return flags.run(s, "rollback-with-state", "version", ifSet(*to))(cmd, args)
		}
		if given := flags.replay.arguments(); given != "" {
			return usererr.Usagef("%s needs --with-state", given[1:])
		}
		if flags.yes || flags.newSnapshot || flags.erasedRecords != "" {
			return usererr.Usagef("--yes, --erased-records and --new-snapshot need --with-state")
		}
		if flags.move != (offsetplan.Move{}) {
			return usererr.Usagef("--move-to needs --with-state; to move the current state, pass it to weir deploy")
		}
		if flags.dryRun {
			return dryRun(cmd, args)
		}
		return onlyCode(cmd, args)
	}
}

func (f *restoreFlags) run(s *shell, verb, parameter, value string) func(*cobra.Command, []string) error {
	return s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		if f.yes && f.dryRun {
			return usererr.Usagef("pass either --yes or --dry-run, not both")
		}
		var view jobmanager.RestoreView
		job, query := args[0], apiclient.Query(parameter, value, "dryRun", ifSet(!f.yes), "newSnapshot", ifSet(f.newSnapshot), "erasedRecords", f.erasedRecords,
			"moveTo", f.move.To, "startFrom", f.move.StartFrom, "renameTopics", f.move.RenameTopics)
		query, err := f.replay.extend(query)
		if err != nil {
			return err
		}
		api.Notice = nil // the output names the point
		err = s.withProgress("reading the earlier state of "+job, func() error {
			return api.Post(ctx, apiclient.JobAction(job, verb)+query, nil, &view)
		})
		if f.yes && errors.Is(err, context.DeadlineExceeded) {
			return pending("restore", &jobmanager.JobView{Name: job})
		} else if err != nil {
			return err
		}
		job = qualifiedJob(job, api)
		if view.DeploymentPlan != nil {
			s.warn(view.DeploymentPlan.AllWarnings()...)
		}
		return s.show(view, func(t *table) { jobRestoreRows(t, job, &view, &f.replay, &f.move) })
	})
}

// qualifiedJob returns the name of a job for a command that does not repeat --namespace.
func qualifiedJob(job string, api *apiclient.Client) string {
	if qualified.Is(job) {
		return job
	}
	return qualified.Join(job, api.Namespace)
}

func jobRestoreRows(t *table, job string, v *jobmanager.RestoreView, replay *replayFlags, move *offsetplan.Move) {
	command := func(point uint64) string {
		text := fmt.Sprintf("weir restore %s --at %d --yes", job, point)
		for _, flag := range [][2]string{{"move-to", move.To}, {"start-from", move.StartFrom}, {"rename-topics", move.RenameTopics}} {
			if v.DryRun && flag[1] != "" {
				text += fmt.Sprintf(" --%s '%s'", flag[0], flag[1])
			}
		}
		if len(v.NewSnapshots) > 0 {
			text += " --new-snapshot"
		}
		if v.DryRun && v.RereadsErased {
			text += " --erased-records " + cmp.Or(string(v.ErasedRecords), "CHOICE")
		}
		if v.RepeatsCalls && (v.Replay == nil || len(v.NewSnapshots) > 0 || move.To != "") && !(v.DryRun && replay.AcceptRepeats) {
			text += " --accept-repeats"
		}
		return text + replay.confirmation(v)
	}
	if v.DryRun {
		t.row("would restore", job+" to "+v.Point.String())
	} else {
		t.row("restored", job+" to "+v.Point.String())
	}
	if v.Version == v.Previous {
		t.row("version", fmt.Sprintf("%d, unchanged", v.Version))
	} else {
		t.row("version", fmt.Sprintf("%d instead of %d", v.Version, v.Previous))
	}
	planRows(t, v.DeploymentPlan)
	if v.Starts {
		t.row("starts", "the job, which was not running")
	}
	replay.inputRows(t, v.Replay)
	repeatedWorkRows(t, v)
	replay.outputRows(t, v)
	restoredErasureRows(t, v)
	for _, input := range v.Lost {
		t.row("loses", "the effects of any "+input+" since then")
	}
	for _, pair := range v.AcceptedFields {
		t.row("keeps accepted", acceptedPairText(pair)+"; if that was a mistake, first run weir workflows accept --revoke")
	}
	replay.choiceRows(t, v.Replay)
	if v.Waiting != "" {
		t.row("waiting", v.Waiting)
	}
	if v.Report != nil {
		differenceRows(t, job, v.Report)
	} else if v.Replay != nil && !v.DryRun {
		t.row("report", "see weir restore-report "+job)
	}
	if v.Undo != 0 {
		t.row("to undo", command(v.Undo))
	}
	if v.Report != nil {
		acknowledgementRows(t, job, v.Report)
	}
	if !v.Point.Kept {
		t.row("note", fmt.Sprintf("this checkpoint may expire soon; keep it with weir restore-points create %s --at %d", job, v.Point.Checkpoint))
	}
	if v.DryRun {
		t.row("Nothing was changed. To restore this point: " + command(v.Point.Checkpoint))
	}
}

func restoredErasureRows(t *table, v *jobmanager.RestoreView) {
	const (
		skip = "the erased keys' earlier records, so other keys lose their effects"
		read = "the erased keys' earlier records, so their data returns; erase them again after the job has caught up"
	)
	if v.Erasures > 0 {
		t.row("repeats", plural(v.Erasures, "erasure")+"; if repeated work of other keys or functions sends messages to those keys, erase them again")
	}
	switch {
	case v.ErasedRecords == "skip":
		t.row("skips", skip)
	case v.ErasedRecords == "read":
		t.row("reads again", read)
	case v.RereadsErased:
		t.row("needs either", "--erased-records skip, which skips "+skip)
		t.row("or", "--erased-records read, which reads "+read)
	}
}

func repeatedWorkRows(t *table, v *jobmanager.RestoreView) {
	for _, id := range slices.Sorted(maps.Keys(v.Reread)) {
		records := "an unknown number of records"
		if n := v.Reread[id]; n >= 0 {
			records = plural(n, "record")
		}
		t.row("reads again", records+" of ingress "+id)
	}
	for _, id := range v.NewSnapshots {
		t.row("reads again", "all rows of ingress "+id+", which cannot rewind; rows that were deleted since then get no message")
	}
	for _, id := range slices.Sorted(maps.Keys(v.Schedules)) {
		t.row("fires again", fmt.Sprintf("schedule %s, whose runs since then count as missed (missed: %s)", id, v.Schedules[id]))
	}
	if v.Replay == nil {
		clockRows(t, v.HoldsClock, v.DueTimers, v.ExpiredValues)
	} else {
		t.row("may differ", "a timer fires at its earlier place in the input; expiry and other timers wait for the replay, and new deadlines count from the current time, except in workflows with compatibility 0.7.0")
	}
	callRows(t, v)
	if len(v.Egresses) > 0 && v.Replay == nil {
		t.row("publishes again", "the output of repeated work to "+strings.Join(v.Egresses, ", ")+"; earlier output stays published")
	}
}

func callRows(t *table, v *jobmanager.RestoreView) {
	services := strings.Join(v.Services, ", ")
	if v.HoldsCalls {
		if len(v.RememberKeys) > 0 {
			t.row("calls again", strings.Join(v.RememberKeys, ", ")+", only for an identical call that succeeded within remembersKeys")
		}
		if services != "" {
			t.row("holds", "any call to "+services+" that could take effect twice, until you decide it; see weir calls")
		}
		return
	}
	if v.PendingCalls > 0 {
		t.row("calls again", plural(v.PendingCalls, "pending service call")+", with unchanged idempotency keys")
	}
	if services != "" && v.Replay != nil {
		t.row("calls again", services+"; an identical call has its earlier idempotency key, and a different call takes effect")
	} else if services != "" {
		t.row("calls again", services+" for repeated work, with new idempotency keys unless the code sets them")
		t.row("except", "a workflow run that had started by then keeps the key of an identical request at the same step number")
	}
	if v.RepeatsCalls {
		t.row("can pay twice", "this restore holds no call, so a payment or any other call can take effect again")
	}
}

// clockRows describes how timers and expiry can differ from the original run.
func clockRows(t *table, held bool, timers, values int64) {
	when := "at once"
	if held {
		when = "after the replay, unless a record prevents it"
		t.row("may differ", "timers and expiry wait for the replay, so a record that originally missed a deadline now meets it; new deadlines count from the current time")
	}
	if timers > 0 {
		t.row("fires again", plural(timers, "timer")+" that became due since then: "+when)
	}
	if values > 0 {
		t.row("expires", plural(values, "value")+" whose time to live has passed since then: "+when)
	}
}
