package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/cmd/weir/internal/project"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// runRestarts is the number of restarts after which weir run gives up, if the job has no limit.
	runRestarts = 3
	// shownDeadLetters is the number of dead letters whose causes are printed.
	shownDeadLetters = 10
	// runPoll is the interval at which weir run checks the job.
	runPoll = 100 * time.Millisecond
)

func runCommand(s *shell) *cobra.Command {
	var file string
	flags := config.RunFlags()
	cmd := &cobra.Command{
		Use:   "run [PATH]",
		Short: "Run a bounded job to its end, without a server",
		Long: `Builds the job in PATH (default: the current folder), runs it in this process until its input ends,
and exits with code 0 if it finished. Progress goes to standard error.

Without --kafka, a temporary embedded broker receives the output, and the value of each record is
printed at the end; -o json also prints topics and keys. With --data, an interrupted run resumes from
its last checkpoint. There is no time limit unless --timeout is given.`,
		Example: `  weir run > results.jsonl
  weir run ./backfill --kafka broker:9092 --data /var/lib/backfill`,
		Args: arguments(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			set, err := config.Load(s.env(), "", file, flags)
			if err != nil {
				return err
			}
			set.AnyInputFile = true
			ctx, path := cmd.Context(), s.dir
			if len(args) == 1 {
				path = s.env().Abs(args[0])
			}
			if cmd.Flags().Changed("timeout") {
				var cancel context.CancelFunc
				ctx, cancel = s.withTimeout(cmd)
				defer cancel()
			}
			r := &runner{shell: s, set: set}
			if err := r.build(ctx, path); err != nil {
				return err
			}
			return r.serve(ctx, flags.Changed("data"))
		},
	}
	cmd.Flags().AddFlagSet(flags)
	cmd.Flags().StringVar(&file, "config", "", "configuration file (environment: WEIR_CONFIG)")
	return cmd
}

// runner runs one bounded job on a private server.
type runner struct {
	*shell
	set    *config.Config
	plan   *project.Plan
	client *apiclient.Client
	broker string // address of the embedded broker; empty with --kafka

	temporary bool // the data directory is removed at the end
}

func (r *runner) build(ctx context.Context, path string) (err error) {
	if r.plan, err = interruptible(ctx, func() (*project.Plan, error) { return project.Load(r.env(), path) }); err != nil {
		return err
	}
	r.warn(r.plan.Warnings...)
	job := r.plan.Job
	if job == nil || !job.Bounded() {
		return usererr.New("the job is not bounded, so it would never finish",
			"give every ingress in module.yaml an end, and remove any schedule", "or run it with weir dev", "see "+see("docs/inputs.md#files-and-jobs-that-end"))
	}
	if len(job.After) > 0 {
		r.warn("weir run ignores after; run the upstream jobs first")
	}
	job.After, job.Placement = nil, functions.Placement{}
	if job.Restart.Attempts == 0 {
		job.Restart.Attempts = runRestarts
	}
	for i := range job.Egresses {
		if e := &job.Egresses[i]; r.set.Kafka == "" && e.Cluster.Address == functions.EmbeddedCluster {
			e.Create = 1 // the broker is new, and one partition keeps the output in order
		}
	}
	_, err = r.buildPlan(ctx, "compiling", r.plan)
	return err
}

// serve runs the server for as long as the job needs it.
func (r *runner) serve(ctx context.Context, keepData bool) (err error) {
	if r.temporary = !keepData; r.temporary {
		if r.set.Data, err = os.MkdirTemp("", "weir-run-"); err != nil {
			return fmt.Errorf("create a temporary data directory: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(r.set.Data)) }()
	}
	embedded := r.set.Kafka == ""
	if embedded {
		r.set.Kafka = config.AnyLoopbackPort
	}
	server, err := r.openServer(ctx, r.set, embedded)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	if r.client = apiclient.New("http://" + server.Addr()); embedded {
		r.broker = server.Release().Kafka
	}
	group, ctx := errgroup.WithContext(ctx)
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	group.Go(func() error { return server.Run(serving) })
	group.Go(func() error { defer stop(); return r.execute(ctx) })
	return group.Wait()
}

func (r *runner) execute(ctx context.Context) error {
	started := time.Now()
	if err := apiclient.Poll(ctx, r.timeout, apiclient.PollInterval, func() (bool, error) { return r.client.Get(ctx, nil, "readyz") == nil, nil }); err != nil {
		return err
	}
	d, err := deployPlan(ctx, r.client, r.plan, &deployOptions{}, true)
	if err != nil {
		return err
	}
	r.warn(d.Warnings...)
	job, err := r.follow(ctx, d.Job)
	if err != nil {
		return err
	}
	if job.State != jobmanager.Finished {
		return usererr.New(fmt.Sprintf("job %s is %s: %s", job.Name, job.State, cmp.Or(job.Error, job.Cause)))
	}
	if err := r.printOutput(ctx, d.job); err != nil {
		return err
	}
	fmt.Fprintf(r.err, "finished  %s in %s: %s\n", job.Name, span(time.Since(started)), runTotals(job))
	r.reportTotals(job.Totals)
	for _, item := range job.Attention.Items() {
		if !item.LastSeen.IsZero() && item.Code != "late-dropped" { // reportTotals covers late records
			r.warn(item.String())
		}
	}
	return r.reportDeadLetters(ctx, job)
}

// follow reports progress until the job has stopped.
func (r *runner) follow(ctx context.Context, name string) (*jobmanager.JobView, error) {
	shown, shownAt := "", time.Now()
	for {
		job := &jobmanager.JobView{}
		if err := r.client.Get(ctx, job, "v1", "jobs", name); err != nil {
			return nil, err
		}
		if job.State != jobmanager.Running && !apiclient.Transitional(job.State) {
			return job, nil
		}
		line := fmt.Sprintf("%-9s %s", job.State, escaped(cmp.Or(job.Stalled, runTotals(job))))
		if job.Stalled == "" && job.Problem != nil {
			line += "; " + escaped(job.Problem.Reason)
		}
		if line != shown && time.Since(shownAt) >= time.Second {
			shown, shownAt = line, time.Now()
			fmt.Fprintln(r.err, line)
		}
		if !backoff.Sleep(ctx, runPoll) {
			return nil, ctx.Err()
		}
	}
}

func runTotals(job *jobmanager.JobView) string {
	text := fmt.Sprintf("%s in, %s out", count(job.In), count(job.Out-min(job.DeadLettersWritten, job.Out))) // Out includes dead letters
	if job.Lag > 0 {
		text += ", lag " + count(job.Lag)
	}
	if job.DeadLetters > 0 {
		text += ", " + plural(int64(job.DeadLetters), "dead letter")
	}
	return text
}

// reportTotals accounts for every record, because no server remains for weir jobs.
func (r *runner) reportTotals(totals *checkpoint.Totals) {
	describeTotals(totals, func(label, text string) { fmt.Fprintf(r.err, "%-9s %s\n", label, text) })
	if totals != nil && len(totals.Late) > 0 {
		r.warn("late records are missing from the window results; to include them, raise watermark.outOfOrderness, or set watermark: {strategy: none}")
	}
}

// printOutput prints the egress topics of the embedded broker, which stops with this process.
func (r *runner) printOutput(ctx context.Context, job *functions.Job) error {
	if r.broker == "" {
		return nil
	}
	broker, err := kafkaio.OpenClient(functions.Cluster{Address: r.broker}, nil, nil)
	if err != nil {
		return err
	}
	defer broker.Close()
	out := bufio.NewWriter(r.out)
	write := func(record *kafkaio.ConsumedRecord) error {
		if r.output != "table" {
			return printRecord(r.shell, record)
		}
		_, err := fmt.Fprintf(out, "%s\n", record.Value)
		return err
	}
	printed := map[string]bool{}
	for _, e := range job.Egresses {
		for _, topic := range e.Topics {
			if e.Cluster.Address != functions.EmbeddedCluster || printed[topic] {
				continue
			}
			printed[topic] = true
			if err := broker.Consume(ctx, kafkaio.Consumption{Topic: topic, Partition: -1, Offset: kafkaio.FromStart}, write); err != nil {
				return fmt.Errorf("print topic %s: %w", topic, err)
			}
		}
	}
	return out.Flush()
}

// reportDeadLetters prints the latest causes, because no server remains for weir dlq.
func (r *runner) reportDeadLetters(ctx context.Context, job *jobmanager.JobView) error {
	if job.DeadLetters == 0 {
		return nil
	}
	var letters []jobmanager.DeadLetterView
	path := fmt.Sprintf("%s?limit=%d", apiclient.Path("v1", "jobs", job.Name, "dead-letters"), min(job.DeadLetters, shownDeadLetters))
	if err := r.client.Call(ctx, http.MethodGet, path, nil, &letters); err != nil {
		return err
	}
	for _, l := range letters {
		cause, _, _ := strings.Cut(l.Cause, "\n")
		r.warn(fmt.Sprintf("dead letter from %s: %s", cmp.Or(l.Source, l.Function), cause))
	}
	if r.temporary && r.broker != "" {
		r.warn("the dead letters are discarded when this run ends; to keep them, run with --data DIR")
	}
	return nil
}
