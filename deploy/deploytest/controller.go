// Package deploytest is a Controller in memory, for tests of the API and of what calls it.
//
// It hides nothing but a map: jobs have versions and states that follow the calls, and never run. Its answers are the
// same at every run: the clock stands still at Epoch. It is not a model of the job manager.
package deploytest

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// Epoch is the time of everything that a Controller reports.
func Epoch() time.Time { return time.Date(2026, 11, 21, 7, 14, 3, 0, time.UTC) }

// Controller keeps jobs in memory. Tests fill its exported fields before the first call; the zero value has no job.
type Controller struct {
	NotReady   error                                     // what Ready answers
	Refuse     error                                     // what Deploy answers, when set
	Lines      []jobmanager.LogLine                      // what Logs yields
	More       chan jobmanager.LogLine                   // what Logs yields when it follows; nil ends at once
	Happens    chan jobmanager.Event                     // what Events returns to who waits
	States     map[string][]jobmanager.StateValue        // by "namespace/name/key"
	DeadLetter []jobmanager.DeadLetterView               // what DeadLetters returns
	Publishers []jobmanager.LaneView                     // what Lanes returns
	Manifests  []jobmanager.CheckpointView               // what Checkpoints returns
	Edits      []jobmanager.StateEdit                    // what EditState was told
	Hang       bool                                      // calls that change a job's state wait for their context to end, and return it as it was
	Becomes    jobmanager.JobState                       // what calls that change a job's state make of it, instead of what they say
	Passes     []jobmanager.JobView                      // through whose states and errors a job goes, one each time that Job is asked
	Call       func(*router.Call) (router.Answer, error) // what Dispatch answers

	mu         sync.Mutex // guards what follows
	jobs       map[string]*job
	savepoints []jobmanager.SavepointView
	quotas     map[string]functions.Quota
}

type job struct {
	view     jobmanager.JobView
	versions []jobmanager.VersionView
}

// Deploy adds a version, unless it equals the current one or is only checked.
func (c *Controller) Deploy(ctx context.Context, spec *functions.Job, options jobmanager.DeployOptions) (jobmanager.DeployedView, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Refuse != nil {
		return jobmanager.DeployedView{}, c.Refuse
	}
	old := c.jobs[spec.Name]
	if spec.Parallelism == 0 {
		sized := *spec
		spec, sized.Parallelism = &sized, functions.DefaultParallelism
	}
	view := jobmanager.DeployedView{Job: spec.Name, Version: 1, DryRun: options.DryRun, Checked: []string{}}
	var current *functions.Job
	for _, m := range spec.Modules {
		for _, f := range m.Description.Functions {
			view.Functions = append(view.Functions, f.Type.String())
		}
	}
	if old != nil {
		view.Previous, current = old.view.Version, &old.versions[len(old.versions)-1].Spec
		view.Version = len(old.versions) + 1
		view.Checkpoint = old.view.Checkpoint
		if sameModules(current, spec) {
			view.Version, view.Unchanged = view.Previous, true
		}
	}
	plan := deployplan.New(current, spec)
	plan.Version, plan.Previous, view.DeploymentPlan = view.Version, view.Previous, &plan
	if options.DryRun || view.Unchanged {
		return view, nil
	}
	c.add(spec, view.Version)
	return view, nil
}

func sameModules(a, b *functions.Job) bool {
	return a.Parallelism == b.Parallelism && slices.EqualFunc(a.Modules, b.Modules, func(x, y functions.Module) bool {
		return x.Digest == y.Digest
	})
}

func (c *Controller) add(spec *functions.Job, version int) {
	if c.jobs == nil {
		c.jobs = map[string]*job{}
	}
	j := c.jobs[spec.Name]
	if j == nil {
		j = &job{view: jobmanager.JobView{
			Name: spec.Name, Namespace: spec.Namespace, UID: "uid-" + spec.Name, State: jobmanager.Running,
			Parallelism: spec.Parallelism, KeyGroups: spec.KeyGroups, Tasks: spec.Parallelism,
			Attempt: 1, Checkpoint: 41, CommittedAt: Epoch(), CreatedAt: Epoch(), In: 48211, Out: 9804,
		}}
		c.jobs[spec.Name] = j
	}
	for i := range j.versions {
		j.versions[i].Current = false
	}
	j.versions = append(j.versions, jobmanager.VersionView{Version: version, CreatedAt: Epoch(), Current: true, Spec: *spec})
	j.view.Version = version
}

// Jobs returns all jobs by name.
func (c *Controller) Jobs(context.Context) ([]jobmanager.JobView, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var views []jobmanager.JobView
	for _, j := range c.jobs {
		views = append(views, j.view)
	}
	slices.SortFunc(views, func(a, b jobmanager.JobView) int {
		if a.Name < b.Name {
			return -1
		}
		return 1
	})
	return views, nil
}

// Job returns one job.
func (c *Controller) Job(_ context.Context, name string) (jobmanager.JobView, error) {
	return c.change(name, func(j *job) error {
		if len(c.Passes) > 0 {
			j.view.State, j.view.Error, c.Passes = c.Passes[0].State, c.Passes[0].Error, c.Passes[1:]
		}
		return nil
	})
}

// change runs f on a job and returns the view it leaves.
func (c *Controller) change(name string, f func(*job) error) (jobmanager.JobView, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs[name]
	if j == nil {
		return jobmanager.JobView{}, &router.Problem{
			Status: http.StatusNotFound, Type: "no-such-job", Title: "no such job",
			Detail: fmt.Sprintf("there is no job %q", name), Docs: "/docs/jobs",
		}
	}
	if err := f(j); err != nil {
		return jobmanager.JobView{}, err
	}
	return j.view, nil
}

// Versions returns the versions of a job.
func (c *Controller) Versions(_ context.Context, name string) (versions []jobmanager.VersionView, err error) {
	_, err = c.change(name, func(j *job) error {
		versions = slices.Clone(j.versions)
		return nil
	})
	return versions, err
}

// Checkpoints returns Manifests.
func (c *Controller) Checkpoints(ctx context.Context, name string) ([]jobmanager.CheckpointView, error) {
	_, err := c.Job(ctx, name)
	return c.Manifests, err
}

// Checkpoint returns one of Manifests.
func (c *Controller) Checkpoint(ctx context.Context, name string, number uint64) (jobmanager.CheckpointDetail, error) {
	view, err := c.VerifyCheckpoint(ctx, name, number)
	return jobmanager.CheckpointDetail{CheckpointView: view, KeyGroups: 128, Parallelism: 1,
		Positions: []jobmanager.PositionView{{Ingress: "clicks", Topic: "clicks", Partition: 3, Offset: 88122}},
		Contents:  []jobmanager.FileView{{Name: "jobs/uid-" + name + "/base/1-1-40-fold", Kind: "base", Bytes: 900, Epoch: 40}},
		Outboxes:  []jobmanager.OutboxView{{Lane: "weir-0", Epoch: number}},
	}, err
}

// VerifyCheckpoint returns one of Manifests.
func (c *Controller) VerifyCheckpoint(ctx context.Context, name string, number uint64) (jobmanager.CheckpointView, error) {
	_, err := c.Job(ctx, name)
	at := slices.IndexFunc(c.Manifests, func(m jobmanager.CheckpointView) bool { return m.Number == number })
	if err == nil && at < 0 {
		err = &router.Problem{Status: http.StatusNotFound, Type: "unknown-checkpoint", Title: "no such checkpoint",
			Detail: fmt.Sprintf("job %s keeps no checkpoint %d", name, number)}
	}
	if err != nil {
		return jobmanager.CheckpointView{}, err
	}
	return c.Manifests[at], nil
}

// DiffCheckpoints finds one state that has changed.
func (c *Controller) DiffCheckpoints(ctx context.Context, name string, from, to uint64) (jobmanager.CheckpointDiff, error) {
	_, err := c.VerifyCheckpoint(ctx, name, from)
	return jobmanager.CheckpointDiff{From: from, To: to, States: []jobmanager.StateDiff{
		{Function: "example/counter", State: "count", Added: 12, Changed: 3, Same: 4711, Bytes: 96},
	}}, err
}

// Events returns that the job was deployed and runs, and whatever comes from Happens for who waits.
func (c *Controller) Events(ctx context.Context, name string, after uint64, wait bool) ([]jobmanager.Event, error) {
	_, err := c.Job(ctx, name)
	events := []jobmanager.Event{
		{Number: 1, Time: Epoch(), State: jobmanager.Created, Kind: "deployed", Version: 1, Detail: "version 1",
			Tasks: []jobmanager.TaskChange{{Tasks: "0-1", State: jobmanager.TaskScheduled, Time: Epoch()}}},
		{Number: 2, Time: Epoch(), State: jobmanager.Running, Kind: "running", Attempt: 1, Version: 1, Detail: "checkpoint 1 is the first of this attempt"},
	}
	events = events[min(after, uint64(len(events))):]
	if err != nil || !wait || len(events) > 0 {
		return events, err
	}
	select {
	case e := <-c.Happens:
		return append(events, e), nil
	case <-ctx.Done():
		return events, nil
	}
}

// Lanes returns Publishers.
func (c *Controller) Lanes(ctx context.Context, name string) ([]jobmanager.LaneView, error) {
	_, err := c.Job(ctx, name)
	return c.Publishers, err
}

// Logs yields Lines, and More when it follows.
func (c *Controller) Logs(ctx context.Context, name string, follow bool, yield func(jobmanager.LogLine) bool) error {
	if _, err := c.Job(ctx, name); err != nil {
		return err
	}
	for _, line := range c.Lines {
		if !yield(line) {
			return nil
		}
	}
	if !follow || c.More == nil {
		return nil
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case line, ok := <-c.More:
			if !ok || !yield(line) {
				return nil
			}
		}
	}
}

// DeadLetters returns the last of DeadLetter.
func (c *Controller) DeadLetters(ctx context.Context, name string, limit int) ([]jobmanager.DeadLetterView, error) {
	_, err := c.Job(ctx, name)
	return c.DeadLetter[max(0, len(c.DeadLetter)-limit):], err
}

// Stop finishes a job.
func (c *Controller) Stop(ctx context.Context, name string) (jobmanager.JobView, error) {
	return c.to(ctx, name, jobmanager.Finished)
}

// Cancel cancels a job.
func (c *Controller) Cancel(ctx context.Context, name string) (jobmanager.JobView, error) {
	return c.to(ctx, name, jobmanager.Canceled)
}

// CancelDiscarding cancels a job.
func (c *Controller) CancelDiscarding(ctx context.Context, name string) (jobmanager.JobView, error) {
	return c.to(ctx, name, jobmanager.Canceled)
}

// Restart runs a job.
func (c *Controller) Restart(ctx context.Context, name string) (jobmanager.JobView, error) {
	return c.to(ctx, name, jobmanager.Running)
}

// Pause suspends a job.
func (c *Controller) Pause(ctx context.Context, name string) (jobmanager.JobView, error) {
	return c.to(ctx, name, jobmanager.Suspended)
}

// Resume runs a job.
func (c *Controller) Resume(ctx context.Context, name string) (jobmanager.JobView, error) {
	return c.to(ctx, name, jobmanager.Running)
}

func (c *Controller) to(ctx context.Context, name string, state jobmanager.JobState) (jobmanager.JobView, error) {
	if c.Hang {
		<-ctx.Done()
		return c.Job(ctx, name)
	}
	return c.change(name, func(j *job) error {
		j.view.State = cmp.Or(c.Becomes, state)
		return nil
	})
}

// Scale deploys a version with another parallelism.
func (c *Controller) Scale(ctx context.Context, name string, parallelism int, options jobmanager.DeployOptions) (jobmanager.DeployedView, error) {
	versions, err := c.Versions(ctx, name)
	if err != nil {
		return jobmanager.DeployedView{}, err
	}
	spec := versions[len(versions)-1].Spec
	spec.Parallelism = parallelism
	return c.Deploy(ctx, &spec, options)
}

// Rollback goes back one version.
func (c *Controller) Rollback(_ context.Context, name string) (jobmanager.JobView, error) {
	return c.change(name, func(j *job) error {
		if j.view.Version == 1 {
			return &router.Problem{Status: http.StatusConflict, Type: "no-earlier-version", Title: "nothing to go back to",
				Detail: "version 1 is the first"}
		}
		j.view.Version--
		for i := range j.versions {
			j.versions[i].Current = j.versions[i].Version == j.view.Version
		}
		return nil
	})
}

// Delete forgets a job that does not run.
func (c *Controller) Delete(_ context.Context, name string) error {
	_, err := c.change(name, func(j *job) error {
		if j.view.State == jobmanager.Running {
			return &router.Problem{Status: http.StatusConflict, Type: "job-running", Title: "the job runs",
				Detail: "stop or cancel it first"}
		}
		delete(c.jobs, name)
		return nil
	})
	return err
}

// Divert clears the error of a lane.
func (c *Controller) Divert(ctx context.Context, name, lane string) (jobmanager.LaneView, error) {
	if _, err := c.Job(ctx, name); err != nil {
		return jobmanager.LaneView{}, err
	}
	for _, l := range c.Publishers {
		if l.ID == lane {
			l.Error = ""
			return l, nil
		}
	}
	return jobmanager.LaneView{}, &router.Problem{Status: http.StatusNotFound, Type: "no-such-lane", Title: "no such lane",
		Detail: fmt.Sprintf("job %s has no lane %q", name, lane)}
}

// Redrive counts what was asked for; letters that are not there are refused, and messages of those that are named fail again.
func (c *Controller) Redrive(ctx context.Context, name string, ids []string) (jobmanager.RedriveView, error) {
	if _, err := c.Job(ctx, name); err != nil {
		return jobmanager.RedriveView{}, err
	}
	for _, id := range ids {
		if !slices.ContainsFunc(c.DeadLetter, func(l jobmanager.DeadLetterView) bool { return l.ID == id }) {
			return jobmanager.RedriveView{}, &router.Problem{Status: http.StatusNotFound, Type: "no-such-letter", Title: "no such dead letter",
				Detail: fmt.Sprintf("%q is no dead letter of job %s", id, name)}
		}
	}
	var view jobmanager.RedriveView
	for _, l := range c.DeadLetter {
		switch {
		case len(ids) > 0 && !slices.Contains(ids, l.ID):
		case l.Function == "":
			view.Unfit++
		default:
			view.Redriven++
		}
	}
	if len(ids) > 0 {
		view.Failed = view.Redriven
	}
	return view, nil
}

// Ready returns NotReady.
func (c *Controller) Ready(context.Context) error { return c.NotReady }

// Dispatch is a router.Dispatch that asks Call.
func (c *Controller) Dispatch(_ context.Context, call *router.Call) (router.Answer, error) {
	return c.Call(call)
}
