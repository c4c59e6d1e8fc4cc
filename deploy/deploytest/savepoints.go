package deploytest

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// CreateSavepoint adds a savepoint of a job.
func (c *Controller) CreateSavepoint(ctx context.Context, name, savepoint string) (jobmanager.SavepointView, error) {
	job, err := c.Job(ctx, name)
	if err != nil {
		return jobmanager.SavepointView{}, err
	}
	if savepoint == "" {
		savepoint = name + Epoch().Format("-20060102T150405Z")
	}
	view := jobmanager.SavepointView{
		Name: savepoint, State: "complete", Job: name, UID: job.UID, Version: job.Version, Time: Epoch(), Checkpoint: job.Checkpoint,
		KeyGroups: job.KeyGroups, Parallelism: job.Parallelism, Files: 2, Bytes: 4711, Directory: "savepoints/" + savepoint + "/",
		Functions: []string{}, UsedBy: []string{},
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	versions := c.jobs[name].versions
	for _, m := range versions[len(versions)-1].Spec.Modules {
		for _, f := range m.Description.Functions {
			view.Functions = append(view.Functions, f.Type.String())
		}
	}
	c.savepoints = append(c.savepoints, view)
	return view, nil
}

// StopWithSavepoint finishes a job and adds a savepoint of it.
func (c *Controller) StopWithSavepoint(ctx context.Context, name, savepoint string) (jobmanager.JobView, error) {
	view, err := c.Stop(ctx, name)
	if err != nil {
		return view, err
	}
	s, err := c.CreateSavepoint(ctx, name, savepoint)
	view.Savepoint = s.Name
	return view, err
}

// StopForSuccessor is StopWithSavepoint.
func (c *Controller) StopForSuccessor(ctx context.Context, name, savepoint string) (jobmanager.JobView, error) {
	return c.StopWithSavepoint(ctx, name, savepoint)
}

// Savepoints returns the savepoints in the order of their making.
func (c *Controller) Savepoints(context.Context) ([]jobmanager.SavepointView, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.savepoints), nil
}

// Savepoint returns one savepoint.
func (c *Controller) Savepoint(_ context.Context, name string) (jobmanager.SavepointView, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, err := c.find(name)
	if err != nil {
		return jobmanager.SavepointView{}, err
	}
	return c.savepoints[at], nil
}

// VerifySavepoint is Savepoint.
func (c *Controller) VerifySavepoint(ctx context.Context, name string) (jobmanager.SavepointView, error) {
	return c.Savepoint(ctx, name)
}

// DeleteSavepoint forgets a savepoint.
func (c *Controller) DeleteSavepoint(_ context.Context, name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, err := c.find(name)
	if err == nil {
		c.savepoints = slices.Delete(c.savepoints, at, at+1)
	}
	return err
}

func (c *Controller) find(name string) (int, error) {
	at := slices.IndexFunc(c.savepoints, func(s jobmanager.SavepointView) bool { return s.Name == name })
	if at < 0 {
		return 0, &router.Problem{Status: http.StatusNotFound, Type: "unknown-savepoint", Title: "no such savepoint",
			Detail: fmt.Sprintf("there is no savepoint %q", name)}
	}
	return at, nil
}
