package integration_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// passer puts out what it is given, and fails for the key "bad".
var passer = runtimetest.Module{{Type: "t/passer", Run: func(c *runtimetest.Call) error {
	if c.Key == "bad" {
		return errors.New("as told")
	}
	c.Put("out", c.Key, c.Value)
	return nil
}}}

// largeValue is too large for a broker that asks takesLittle.
var largeValue = strings.Repeat("v", 2000)

func takesLittle(r *router.EgressRecord) error {
	if r.Size() > 1500 {
		return fmt.Errorf("%w: %d bytes", router.ErrTooLarge, r.Size())
	}
	return nil
}

// refusedJob is a job in a bubble whose broker refuses what comes of a record with a largeValue.
func refusedJob(t *testing.T, key string, refuse func(*router.EgressRecord) error) *runtimetest.Cluster {
	c := start(t, passer)
	c.Broker.Refuse = refuse
	c.Deploy(c.Job("job", "v1", 1, "t/passer"))
	c.Broker.Produce("in", key, []byte(largeValue))
	inState(t, c, "job", jobmanager.Suspended)
	return c
}

// divert diverts the refused record of that job, and wants the job in a state when nothing more happens.
func divert(t *testing.T, c *runtimetest.Cluster, want jobmanager.JobState) {
	t.Helper()
	lanes, err := c.Jobs.Lanes(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Jobs.Divert(t.Context(), "job", lanes[0].ID)
	synctest.Wait()
	if view, unknown := c.Jobs.Job(t.Context(), "job"); unknown != nil || view.State != want {
		t.Fatalf("the job is %s, want %s: %s %v", view.State, want, view.Error, errors.Join(err, unknown))
	}
}

func TestARecordThatIsTooLargeForTheDeadLetterTopicTooIsDivertedWithoutWhatDoesNotFit(t *testing.T) {
	for name, test := range map[string]struct {
		key, wantKey, where, cause string
		diversions                 int
	}{
		"a value":       {"ann", "ann", "egress topic out", "too large", 2},
		"a key":         {strings.Repeat("k", 2000), strings.Repeat("k", 300), "egress topic out", "too large", 3},
		"a dead letter": {"bad", "bad", "in[", "as told", 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := refusedJob(t, test.key, takesLittle)
				for range test.diversions - 1 {
					divert(t, c, jobmanager.Suspended)
					c.Crash()
					c.Start()
					c.Ready()
				}
				divert(t, c, jobmanager.Running)
				letters := c.Broker.Records("dead")
				if len(letters) != 1 {
					t.Fatalf("%d dead letters", len(letters))
				}
				l := letters[0]
				if cause := l.Headers["weir-cause"]; string(l.Key) != test.wantKey || len(l.Value) != 0 || l.Headers["weir-function"] != "" ||
					!strings.HasPrefix(l.Headers["weir-coordinates"], test.where) || !strings.Contains(cause, test.cause) || !strings.Contains(cause, "value of 2000 bytes") {
					t.Errorf("key %q, value %q, headers %q", l.Key, l.Value, l.Headers)
				}
				c.Stop()
			})
		})
	}
}

func TestADivertedRecordKeepsItsValueUnlessTheDeadLetterTopicRefusesItsSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var allowed atomic.Bool
		c := refusedJob(t, "ann", func(r *router.EgressRecord) error {
			if string(r.Topic) == "out" {
				return takesLittle(r)
			}
			if !allowed.Load() {
				return errors.New("not authorized")
			}
			return nil
		})
		divert(t, c, jobmanager.Suspended)
		allowed.Store(true)
		divert(t, c, jobmanager.Running)
		if letters := c.Broker.Records("dead"); len(letters) != 1 || string(letters[0].Value) != largeValue {
			t.Errorf("%+v", letters)
		}
		c.Stop()
	})
}
