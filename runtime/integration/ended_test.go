package integration_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestWhoeverAsksAJobManagerThatHasEndedIsTold(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 1))
	c.Crash()
	for what, ask := range map[string]func() error{
		"look": func() error { _, err := c.Jobs.Job(t.Context(), "job"); return err },
		"scale": func() error {
			_, err := c.Jobs.Scale(t.Context(), "job", 2, jobmanager.DeployOptions{})
			return err
		},
		"roll back": func() error { _, err := c.Jobs.Rollback(t.Context(), "job"); return err },
		"stop":      func() error { _, err := c.Jobs.Stop(t.Context(), "job"); return err },
		"delete":    func() error { return c.Jobs.Delete(t.Context(), "job") },
		"savepoint": func() error { _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "s"); return err },
	} {
		var p *router.Problem
		if err := ask(); !errors.As(err, &p) || p.Type != "stopping" || p.Status != http.StatusServiceUnavailable {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestWhoeverCallsThroughATaskManagerThatEndsIsTold(t *testing.T) {
	c := startProcesses(t, counter, 2)
	c.Deploy(c.Job("job", "v1", 1))
	all, err := c.Jobs.TaskManagers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	other := slices.IndexFunc(all, func(m jobmanager.TaskManagerView) bool { return len(m.Jobs) == 0 })
	dispatch := []router.Dispatch{c.Tasks.Dispatch, c.Others[0].Dispatch}[other]
	called, answers := make(chan struct{}), make(chan struct{})
	defer close(answers)
	c.Fault(func(step, name string) error {
		if step == "write" && strings.Contains(name, "manifest") { // the call has been invoked, and its answer waits for the commit
			c.Fault(nil)
			close(called)
			<-answers
		}
		return nil
	})
	go func() { <-called; c.End(other) }()
	call := &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1")}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for range 2 { // one that waits, and one that comes too late
		if got, err := dispatch(ctx, call); err != nil || got.Status != http.StatusServiceUnavailable {
			t.Errorf("%+v, %v", got, err)
		}
	}
}
