package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
)

// toldState notes what its backend is told of checkpoints: how often it had sealed then, and the number.
type toldState struct {
	statestore.Backend
	seals int
	mu    *sync.Mutex // guards told
	told  *[]string
}

func (s *toldState) Seal() statestore.Sealed {
	s.seals++
	seals, sealed := s.seals, s.Backend.Seal()
	sealed.Committed = func(checkpoint uint64) {
		s.mu.Lock()
		defer s.mu.Unlock()
		*s.told = append(*s.told, fmt.Sprintf("%d in %d", seals, checkpoint))
	}
	return sealed
}

// notes starts a cluster whose backends are toldStates.
func notes(t *testing.T) (c *runtimetest.Cluster, told func() string) {
	var mu sync.Mutex
	var all []string
	c = runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Inline = counter, -1
	c.Configure = func(config *taskmanager.Config) {
		open := config.State
		config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			state, err := open(ctx, r)
			return &toldState{Backend: state, mu: &mu, told: &all}, err
		}
	}
	c.Start()
	c.Ready()
	return c, func() string {
		mu.Lock()
		defer mu.Unlock()
		return strings.Join(all, ", ")
	}
}

func TestABackendIsToldWhichCheckpointHasItsChanges(t *testing.T) {
	c, told := notes(t)
	c.Deploy(c.Job("job", "v1", 1))
	first := c.Call("t/counter", "ann", "1").Epoch
	failing(c, "write", "/data/", 2, syscall.ENOSPC)
	second := c.Call("t/counter", "ann", "1").Epoch
	if got := told(); !strings.Contains(got, fmt.Sprintf(" in %d", first)) || !strings.HasSuffix(got, fmt.Sprintf(" in %d", second)) {
		t.Errorf("told %s; calls were committed in %d and %d", got, first, second)
	}
	var seals, number, before, last int
	for _, note := range strings.Split(told(), ", ") {
		if _, err := fmt.Sscanf(note, "%d in %d", &seals, &number); err != nil || seals != before+1 || number < last {
			t.Errorf("told %s, error %v", told(), err)
		}
		before, last = seals, number
	}
	if seals < number { // checkpoint 1 is none of the tasks'
		t.Errorf("told %s, though two checkpoints have failed", told())
	}
}

func TestAJobWhoseStateDoesNotOpenSaysWhy(t *testing.T) {
	c := wired(t, counter, func(config *taskmanager.Config) {
		config.State = func(_ context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			return nil, errors.New("no room for " + r.Backend)
		}
	})
	job := c.Job("job", "v1", 2)
	job.Restart.Strategy = "none"
	_, err := c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{})
	if err == nil || !strings.Contains(err.Error(), "open state of task 0: no room for memory") {
		t.Errorf("deployed with error %v", err)
	}
}

func TestBackendsAreToldWhichJobIsDeleted(t *testing.T) {
	told := make(chan string, 10)
	away := errors.New("redis is away")
	answers := make(chan error, 10)
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = counter
	c.Forget = func(_ context.Context, job string) error {
		told <- job
		return <-answers
	}
	restart := func() {
		c.Start()
		c.Ready()
	}
	restart()
	c.Deploy(c.Job("job", "v1", 2))
	view, err := c.Jobs.Cancel(limited(t), "job")
	if err != nil {
		t.Fatal(err)
	}
	c.Crash()
	restart() // a JobManager that has never run the job
	if err := c.Jobs.Delete(limited(t), "job"); err != nil {
		t.Fatal(err)
	}
	for _, answer := range []error{away, nil} {
		select {
		case uid := <-told:
			if uid != view.UID {
				t.Errorf("told of %s, and job %s is deleted", uid, view.UID)
			}
		case <-limited(t).Done():
			t.Fatal("nobody is told")
		}
		answers <- answer
		if answer != nil {
			c.Crash()
			restart()
		}
	}
}
