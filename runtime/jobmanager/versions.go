package jobmanager

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Deploy creates a job or a new version of one. It returns when the version is running.
func (m *Manager) Deploy(ctx context.Context, job *functions.Job, options DeployOptions) (DeployedView, error) {
	job, err := m.backups.Successor(ctx, job, options.DryRun)
	if err != nil {
		return DeployedView{}, err
	}
	return m.deployer.Deploy(ctx, job, options)
}

// Scale deploys the current version of a running job with another parallelism. The job restarts
// from a final checkpoint. A dry run reports how state would move.
func (m *Manager) Scale(ctx context.Context, name string, parallelism int, options DeployOptions) (DeployedView, error) {
	return m.deployer.Scale(ctx, name, parallelism, options)
}

// Rollback returns to the version that ran before the current one was deployed. The job keeps its
// state.
func (m *Manager) Rollback(ctx context.Context, name string) (JobView, error) {
	return m.RollbackTo(ctx, name, 0)
}

// RollbackTo is Rollback to any retained version, or to the previous one if version is 0.
// It changes nothing if the version is already current.
func (m *Manager) RollbackTo(ctx context.Context, name string, version int) (JobView, error) {
	return m.RollbackWith(ctx, name, version, SwitchOptions{})
}

// RollbackWith is RollbackTo with options.
func (m Manager) RollbackWith(ctx context.Context, name string, version int, options SwitchOptions) (JobView, error) {
	var deployed DeployedView
	view, err := m.verb(ctx, name, func(h *master.Handle) (err error) {
		deployed, err = m.deployer.Rollback(ctx, h, version, options)
		return err
	})
	view.Warnings, view.DeploymentPlan = deployed.Warnings, deployed.DeploymentPlan
	return view, err
}

// StartShadow forks a job and runs next on its input, replacing any earlier shadow. It returns when
// the shadow is durable.
func (m Manager) StartShadow(ctx context.Context, next *functions.Job) (ShadowView, error) {
	return m.shadows.StartShadow(ctx, next)
}

// Shadow describes a job's shadow and its last comparison.
func (m Manager) Shadow(ctx context.Context, job string) (ShadowView, error) {
	return m.shadows.Shadow(ctx, job)
}

// CompareShadow starts a comparison at the job's current offsets. The shadow's state is
// ShadowRunning until that has ended.
func (m Manager) CompareShadow(ctx context.Context, job string) (ShadowView, error) {
	return m.shadows.CompareShadow(ctx, job)
}

// PromoteShadow deploys the shadow's version and discards the shadow. The job keeps its own state.
func (m Manager) PromoteShadow(ctx context.Context, job string) (DeployedView, error) {
	return m.PromoteShadowWith(ctx, job, SwitchOptions{})
}

// PromoteShadowWith is PromoteShadow with options.
func (m Manager) PromoteShadowWith(ctx context.Context, job string, options SwitchOptions) (DeployedView, error) {
	return m.shadows.PromoteShadow(ctx, job, options)
}

// DiscardShadow deletes a job's shadow. The deletion continues if ctx ends.
func (m Manager) DiscardShadow(ctx context.Context, job string) error {
	return m.shadows.DiscardShadow(ctx, job)
}

// IsShadowJob reports whether a name is that of a job which only its shadow may change.
func IsShadowJob(name string) bool { return shadow.IsFork(name) }

// ModulesInUse returns the digests in all retained versions and savepoints, and those that workflow runs
// are on. It reads the storage, so it includes writes in doubt. It fails if this JobManager has been replaced.
func (m Manager) ModulesInUse(ctx context.Context) (map[string]bool, error) {
	users, err := m.ModuleUsers(ctx)
	digests := map[string]bool{}
	for digest := range users {
		digests[digest] = true
	}
	return digests, err
}

// ModuleUsers is ModulesInUse with the namespaces whose jobs use each digest. A module that only
// savepoints need has none.
func (m Manager) ModuleUsers(ctx context.Context) (map[string][]string, error) {
	// Records come first: a job may be saved and then deleted between the two reads.
	records, err := m.registry.Load(ctx)
	if err != nil {
		return nil, err
	}
	users := map[string][]string{}
	for _, r := range records {
		if r.Deleted {
			continue
		}
		digests, err := m.modulesOf(ctx, r)
		if err != nil {
			return nil, err
		}
		var namespace string
		if v := r.Version(r.Current); v != nil {
			namespace = v.Job.Namespace
		}
		for digest := range digests {
			if !slices.Contains(users[digest], namespace) {
				users[digest] = append(users[digest], namespace)
			}
		}
	}
	saved, err := m.SavepointModules(ctx)
	if err != nil {
		return nil, err
	}
	for digest := range saved {
		if _, used := users[digest]; !used {
			users[digest] = nil
		}
	}
	return users, m.leader.Check(ctx)
}

// modulesOf returns the digests in a job's versions and restore points, and those that its runs are on.
func (m Manager) modulesOf(ctx context.Context, r *registry.Record) (map[string]bool, error) {
	digests := map[string]bool{}
	for i := range r.Versions {
		addDigests(digests, &r.Versions[i].Job)
	}
	addPointDigests(digests, r.Points)
	if !slices.ContainsFunc(r.Dictionary().States, func(s functions.StateKey) bool { return s.State == functions.WorkflowState }) {
		return digests, nil
	}
	latest, err := checkpoint.OpenLog(m.config.Storage, registry.FilesPrefix(r.UID)).Latest(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the last checkpoint of job %s: %w", r.Name, err)
	}
	if latest == nil || len(latest.Code) == 0 {
		return digests, nil
	}
	if h, err := m.jobs.Find(r.Name); err == nil {
		latest = h.Counted(ctx, latest)
	}
	addRunDigests(digests, latest)
	return digests, nil
}

// SavepointModules returns the digests of the versions from which savepoints and restore points
// were taken, and of the shadows that were forked from them.
func (m Manager) SavepointModules(ctx context.Context) (map[string]bool, error) {
	savepoints, err := checkpoint.ListSavepoints(ctx, m.config.Storage)
	digests := map[string]bool{}
	for _, s := range savepoints {
		if len(s.Versions) > 0 {
			addDigests(digests, s.Spec())
			addRunDigests(digests, s.Manifest())
		}
	}
	for _, h := range m.jobs.All() {
		addPointDigests(digests, h.Points())
		if shadow.IsFork(h.Name) {
			addDigests(digests, h.Spec())
		}
	}
	return digests, err
}

func addDigests(digests map[string]bool, job *functions.Job) {
	for i := range job.Modules {
		digests[job.Modules[i].Digest] = true
	}
}

func addRunDigests(digests map[string]bool, m *checkpoint.Manifest) {
	for _, code := range runcode.Needed(m, time.Now().UnixMilli()) {
		digests[code.Digest] = true
	}
}

func addPointDigests(digests map[string]bool, points []registry.Point) {
	for i := range points {
		for _, digest := range points[i].Modules {
			digests[digest] = true
		}
	}
}
