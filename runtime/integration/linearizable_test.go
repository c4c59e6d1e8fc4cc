package integration_test

import (
	"bytes"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// operation is what somebody does with the number of a key: a call adds to it, an edit sets it, a read reads it.
type operation struct {
	key, does string
	by        int64
}

// outcome is the number that there was then; unknown when nobody answered, and the operation may take effect later or never.
type outcome struct {
	sum     int64
	unknown bool
}

// number is what the state of a key has to behave as.
var number = porcupine.Model{
	Partition: func(history []porcupine.Operation) (parts [][]porcupine.Operation) {
		keys := map[string][]porcupine.Operation{}
		for _, o := range history {
			key := o.Input.(operation).key
			keys[key] = append(keys[key], o)
		}
		for _, part := range keys {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return int64(0) },
	Step: func(state, input, output any) (bool, any) {
		sum, in, out := state.(int64), input.(operation), output.(outcome)
		switch in.does {
		case "add":
			sum += in.by
		case "set":
			sum = in.by
		}
		return out.unknown || out.sum == sum, sum
	},
}

// life is a cluster between two crashes, as its clients see it.
type life struct {
	ctx      context.Context // ends as a connection does
	dispatch router.Dispatch
	jobs     *jobmanager.Manager
}

// do does an operation; false when it was a read that nobody answered, which says nothing.
func (l *life) do(in operation) (out outcome, says bool) {
	name := functions.TypeName{Namespace: "t", Name: "counter"}
	var view jobmanager.StateView
	var err error
	switch in.does {
	case "add":
		answer, err := l.dispatch(l.ctx, &router.Call{Namespace: "default", Type: name.String(), Key: []byte(in.key), Body: strconv.AppendInt(nil, in.by, 10)})
		if err != nil || answer.Problem != nil {
			return outcome{unknown: true}, true
		}
		out.sum, err = strconv.ParseInt(string(answer.Body), 10, 64)
		return out, err == nil
	case "set":
		view, err = l.jobs.EditState(l.ctx, "job", name, in.key, jobmanager.StateEdit{State: "n", Form: jobmanager.FormText, Value: strconv.AppendInt(nil, in.by, 10)})
		if err != nil {
			return outcome{unknown: true}, true
		}
	case "read":
		view, err = l.jobs.State(l.ctx, "job", name, in.key, jobmanager.StateRead{})
		if p := (*router.Problem)(nil); errors.As(err, &p) && p.Type == "unknown-key" {
			return outcome{}, true
		}
		if err != nil {
			return outcome{}, false
		}
	}
	return outcome{sum: view.States[0].Value.(int64)}, true
}

// bothered is a cluster that many use while it is disturbed.
type bothered struct {
	*runtimetest.Cluster
	now    chan *life  // empty while the job is disturbed: so each user has one unknown outcome of that at most
	end    func()      // of the life
	breaks atomic.Bool // the next publication fails, which ends the attempt
}

// typedCounter is counter with a state that edits can set as a number.
var typedCounter = runtimetest.Module{{Type: "t/counter", States: []string{"n:int64"}, Run: counter[0].Run}, ballast}

// bother has a job of typedCounter count.
func bother(t *testing.T, c *runtimetest.Cluster) *bothered {
	b := &bothered{Cluster: c, now: make(chan *life, 1)}
	b.Broker.Publish = func(string, uint64) error {
		if b.breaks.Swap(false) {
			return errors.New("the broker is gone")
		}
		return nil
	}
	l := b.begin(t)
	b.Deploy(b.Job("job", "v1", 2))
	b.now <- l
	return b
}

func (b *bothered) begin(t *testing.T) *life {
	ctx, end := context.WithCancel(t.Context())
	b.end = end
	return &life{ctx, b.Tasks.Dispatch, b.Jobs}
}

// disturb has the job begin another attempt, in one of three ways.
func (b *bothered) disturb(t *testing.T, n int) {
	l := <-b.now
	switch n % 3 {
	case 0:
		b.Crash()
		b.end()
		b.Start()
		b.Ready()
		l = b.begin(t)
	case 1:
		before := attempt(t, b.Cluster)
		for b.breaks.Store(true); attempt(t, b.Cluster) == before; time.Sleep(time.Millisecond) {
			// Something is to be published; how the call ends is not asked.
			_, _ = b.Tasks.Dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("another"), Body: []byte("1")})
		}
	case 2:
		if _, err := b.Jobs.Scale(t.Context(), "job", 3+n/3, jobmanager.DeployOptions{}); err != nil {
			t.Error(err)
		}
	}
	running(t, b.Cluster, "job")
	b.now <- l
}

func attempt(t *testing.T, c *runtimetest.Cluster) uint64 {
	t.Helper()
	job, err := c.Jobs.Job(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}
	return job.Attempt
}

func TestCallsEditsAndReadsOfAKeyAreLinearizableThroughCrashes(t *testing.T) {
	onEveryBackend(t, typedCounter, func(t *testing.T, c *backed) {
		const users, each, disturbances = 6, 60, 9
		b := bother(t, c.Cluster)
		var clock atomic.Int64 // only the order counts
		done := make(chan *porcupine.Operation, users*each)
		for user := range users {
			random := rand.New(rand.NewPCG(7, uint64(user)))
			go func() {
				for range each {
					in := operation{"key" + strconv.Itoa(random.IntN(3)), []string{"add", "add", "set", "read", "read"}[random.IntN(5)], random.Int64N(1 << 40)}
					l := <-b.now
					b.now <- l
					if c.Backend == functions.DiskState { // how that ends is not asked
						_, _ = l.dispatch(l.ctx, &router.Call{Namespace: "default", Type: ballast.Type, Key: []byte(in.key)})
					}
					o := &porcupine.Operation{ClientId: user, Input: in, Call: clock.Add(1)}
					out, says := l.do(in)
					if o.Output, o.Return = out, clock.Add(1); out.unknown {
						o.Return = math.MaxInt64
					}
					if !says {
						o = nil
					}
					done <- o
				}
			}()
		}
		var history []porcupine.Operation
		unknown := 0
		for n := range users * each {
			if o := <-done; o != nil {
				history = append(history, *o)
				if o.Output.(outcome).unknown {
					unknown++
				}
			}
			if every := users * each / disturbances; n%every == every/2 {
				b.disturb(t, n/every)
			}
		}
		b.end()
		if c.Backend == functions.DiskState {
			c.evict("key0", "key1", "key2")
			synctest.Wait()
			someHaveLeftMemory(t, history, c.stored(t))
		}
		if !porcupine.CheckOperations(number, history) {
			t.Errorf("%d operations are not linearizable", len(history))
		}
		if unknown == 0 || len(history) < users*each*9/10 {
			t.Errorf("%d operations, %d of them with an unknown outcome: too few were disturbed, or answered", len(history), unknown)
		}
	})
}

func someHaveLeftMemory(t *testing.T, history []porcupine.Operation, stored []byte) {
	t.Helper()
	if !slices.ContainsFunc(history, func(o porcupine.Operation) bool {
		sum := o.Output.(outcome).sum
		return sum != 0 && bytes.Contains(stored, numberOf(o.Input.(operation).key, sum))
	}) {
		t.Error("no number has left memory")
	}
}
