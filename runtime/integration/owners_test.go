package integration_test

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// idleModule has functions that do nothing.
func idleModule(types ...string) (m runtimetest.Module) {
	for _, name := range types {
		m = append(m, runtimetest.Module{{Type: name, Run: func(*runtimetest.Call) error { return nil }}}...)
	}
	return m
}

func TestOfTwoJobsThatAddAFunctionAtOneMomentOneGetsIt(t *testing.T) {
	for name, test := range map[string]struct {
		before   []string // versions of the first job
		rollback bool
		leaves   bool  // who asked does not wait for the answer
		write    error // of the record that would give the first job the function
	}{
		"a new job":                 {},
		"a new job that fails":      {write: errors.New("no room")},
		"a version":                 {before: []string{"a"}},
		"a version that fails":      {before: []string{"a"}, write: errors.New("no room")},
		"a version nobody waits on": {before: []string{"a"}, leaves: true},
		"a rollback":                {before: []string{"a+x", "a"}, rollback: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, counter)
				c.Modules["a"], c.Modules["a+x"], c.Modules["b+x"] = idleModule("t/a"), idleModule("t/a", "t/x"), idleModule("t/b", "t/x")
				for _, version := range test.before {
					c.Deploy(c.Job("first", version, 1))
				}
				synctest.Wait() // for the restore point, whose write would block the job before the request arrives
				written := make(chan struct{})
				c.Fault(func(step, name string) error {
					if step != "create" || !strings.Contains(name, "first") {
						return nil
					}
					<-written
					return test.write
				})
				ctx, leave := context.WithCancel(t.Context())
				defer leave()
				first := make(chan error, 1)
				go func() {
					var err error
					if test.rollback {
						_, err = c.Jobs.Rollback(ctx, "first")
					} else {
						_, err = c.Jobs.Deploy(ctx, c.Job("first", "a+x", 1), jobmanager.DeployOptions{})
					}
					first <- err
				}()
				synctest.Wait()
				if test.leaves {
					leave()
					synctest.Wait()
				}
				second := func() error {
					_, err := c.Jobs.Deploy(t.Context(), c.Job("second", "b+x", 1), jobmanager.DeployOptions{})
					return err
				}
				meanwhile := second()
				close(written)
				refused(t, meanwhile, "function-taken", "t/x", "job first")
				if err := <-first; (err != nil) != (test.leaves || test.write != nil) {
					t.Fatalf("the first one: %v", err)
				}
				synctest.Wait()
				if err := second(); test.write == nil {
					refused(t, err, "function-taken", "t/x", "job first")
				} else if err != nil {
					t.Errorf("the function is not free again: %v", err)
				}
			})
		})
	}
}

func TestAFunctionThatWasTakenWhileAJobWasCheckedIsRefused(t *testing.T) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = counter
	c.Check = func(job *functions.Job) {
		if job.Name == "slow" {
			c.Deploy(c.Job("quick", "v1", 1))
		}
	}
	c.Start()
	c.Ready()
	_, err := c.Jobs.Deploy(t.Context(), c.Job("slow", "v1", 1), jobmanager.DeployOptions{})
	refused(t, err, "function-taken", "t/counter", "job quick")
	if p, _ := errors.AsType[*router.Problem](err); p.Subject != "quick" {
		t.Errorf("the subject is %q, want the job that has the function", p.Subject)
	}
}

func TestAJobWhoseFirstRecordIsInDoubtKeepsItsFunctionsUntilItIsMadeWithout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Modules["a"] = idleModule("t/a")
		deploy := func(name string) error {
			_, err := c.Jobs.Deploy(t.Context(), c.Job(name, "v1", 1), jobmanager.DeployOptions{})
			return err
		}
		failing(c, "ack", "registry/", 1, syscall.EIO)
		if err := deploy("first"); !errors.Is(err, syscall.EIO) {
			t.Fatalf("the first one: %v", err)
		}
		refused(t, deploy("second"), "function-taken", "t/counter", "job first")
		failing(c, "list", "registry/first/", 1, syscall.EIO)
		if err := deploy("second"); !errors.Is(err, syscall.EIO) {
			t.Fatalf("while nobody can tell: %v", err)
		}
		c.Deploy(c.Job("first", "a", 1))
		if err := deploy("second"); err != nil {
			t.Errorf("the function is not free again: %v", err)
		}
	})
}
