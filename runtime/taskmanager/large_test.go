package taskmanager

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// chainModule makes a key's state a hash of all its messages in order, and emits each state.
type chainModule struct {
	countingModule
	groups *int // the keys that all calls have had
}

func (m chainModule) NewInvoker(func(int, []byte)) (Invoker, error) {
	return &chaining{counting{out: make([]byte, 1<<20)}, m.groups}, nil
}

type chaining struct {
	counting
	groups *int
}

func (c *chaining) Call(in []byte, _ int64, _ uint64) ([]byte, error) {
	if err := c.reader.Open(in); err != nil {
		return nil, err
	}
	c.writer.Reset(c.out)
	for c.reader.Next() {
		*c.groups++
		c.writer.Group()
		state, _ := c.reader.State(0)
		for c.reader.NextMessage() {
			state = fmt.Appendf(nil, "%x", functions.Hash(fmt.Append(nil, state, c.reader.Time(), c.reader.Value, c.reader.Ext())))
			c.writer.Op(&abi.Op{Kind: abi.Egress, Target: benchEgress, Key: c.reader.Key, Value: state})
			c.writer.Commit()
		}
		c.writer.State(0, state, false)
	}
	return c.out[:c.writer.Finish()], c.reader.Err()
}

// backlog is a partition whose fetches are overwritten by the next poll, as Kafka's are.
type backlog struct {
	endless
	most    int // records in a fetch, unless it is 0
	largest int
}

func (b *backlog) Positions() ([]router.Position, bool) {
	return []router.Position{{Partition: b.fetch.Partition}}, true
}

func (b *backlog) Poll(limit int) *router.Fetch {
	clear(b.fetch.Records)
	end := min(b.at+cmp.Or(b.most, limit), len(b.records))
	if end == b.at {
		return nil
	}
	b.fetch.Records, b.largest = append(b.fetch.Records[:0], b.records[b.at:end]...), max(b.largest, end-b.at)
	b.fetch.Next, b.fetch.HighWater, b.at = router.Position{Partition: b.fetch.Partition, Offset: int64(end)}, int64(len(b.records)), end
	return &b.fetch
}

const backlogRecords = 40_000

func newBacklog(seed uint64, records, keys int) *backlog {
	b, random := &backlog{}, rand.New(rand.NewPCG(seed, 1))
	b.fetch.Partition = router.Partition{Ingress: "in", Topic: "in"}
	for i := range records {
		r := router.Record{Key: fmt.Append(nil, random.IntN(keys)), Value: fmt.Append(nil, i), Time: int64(i + 1), Offset: int64(i)}
		switch random.IntN(200) {
		case 0:
			r.Headers = []router.Header{{Key: "name", Value: []byte("value")}}
		case 1:
			r.Value = nil
		case 2:
			r.Oversized = true
		}
		b.records = append(b.records, r)
	}
	return b
}

// drainedBacklog is what a task has made of a backlog.
type drainedBacklog struct {
	state    map[string]string
	output   map[string][]string // by key; dead letters are under ""
	failures uint64
	queued   int // barriers that have interrupted a large poll
}

// drainBacklog runs a task until its source ends. At random turns it takes a barrier, after which
// each record before the task's position must have run, be a dead letter or be queued.
func drainBacklog(t *testing.T, source *backlog, compatibility string, module Module, description *functions.Description) drainedBacklog {
	d := drainedBacklog{state: map[string]string{}, output: map[string][]string{}}
	task := benchTaskOf(t, functions.ExactlyOnce, source, module, description)
	for i := range task.scope.Plan.Functions {
		task.scope.Plan.Functions[i].Retry.Attempts = 1
	}
	task.scope.Plan.Job.Compatibility = compatibility
	if err := task.output.Letters.Open(task.state.Backend); err != nil {
		t.Fatal(err)
	}
	random, stats := rand.New(rand.NewPCG(1, functions.Hash(source.records[0].Key))), &task.scope.Stats
	for task.scope.Worked = true; task.scope.Worked; {
		task.scope.Worked = false
		before := stats.Invocations.Load()
		if err := task.turn(); err != nil {
			t.Fatal(err)
		}
		if ran := stats.Invocations.Load() - before; ran > 2*ingress.PollRecords {
			t.Fatalf("one turn ran %d messages", ran)
		}
		if random.IntN(30) > 0 {
			continue
		}
		queued := task.queue.Bytes()
		if err := task.ingress.EndEpoch(); err != nil {
			t.Fatal(err)
		}
		if task.queue.Bytes() > queued {
			d.queued++
		}
		positions, _, _ := task.ingress.Positions()
		_, counts := module.(chainModule) // others have failures and firings among their invocations
		if kept := int64(stats.Invocations.Load()+stats.DeadLetters.Load()) + countQueued(t, task); counts && kept != positions[0].Offset {
			t.Fatalf("a snapshot at offset %d has %d records", positions[0].Offset, kept)
		}
	}
	for group := range functions.KeyGroup(task.scope.Groups) {
		err := task.state.Each(group, task.scope.Now, func(e statestore.Entry) bool {
			if int(e.State) < task.scope.Plan.States { // not dead letters or panes, whose IDs depend on the batches
				d.state[fmt.Sprint(e.State, " ", string(e.Key))] = string(e.Value)
			}
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for r, err := range router.EgressRecords(bytes.Join(task.output.Seal().Outboxes[0], nil)) {
		key := string(r.Key)
		if len(r.Ext) > 0 {
			key = ""
		}
		text := fmt.Sprintf("%s %v", r.Value, err)
		for name, value := range router.Headers(r.Ext) {
			if string(name) != "weir-letter" { // numbered in the order of the failures
				text += fmt.Sprintf(" %s=%s", name, value)
			}
		}
		d.output[key] = append(d.output[key], text)
	}
	slices.Sort(d.output[""])
	d.failures = stats.Failures.Load()
	return d
}

func countQueued(t *testing.T, task *testTask) (n int64) {
	var m functions.Message
	for rest := bytes.Join(task.queue.Chunks(), nil); len(rest) > 0; rest = rest[m.Size():] {
		if _, err := functions.ParseMessage(rest, &m); err != nil {
			t.Fatal(err)
		}
		n++
	}
	return n
}

// drainChains is drainBacklog for a chainModule. It also returns how often a state was loaded.
func drainChains(t *testing.T, source *backlog, compatibility string, states ...functions.StateSpec) (d drainedBacklog, loads int) {
	description := &functions.Description{ABI: abi.Version, Functions: []functions.FunctionSpec{{Type: benchCounter, States: states}}}
	d = drainBacklog(t, source, compatibility, chainModule{groups: &loads}, description)
	return d, loads
}

var jsonState = functions.StateSpec{Name: "chain", Type: "json"}

func TestLargePollsGiveEachKeyTheResultsOfOrdinaryPolls(t *testing.T) {
	interrupted := 0
	for seed := range uint64(3) {
		plain, large := newBacklog(seed, backlogRecords, 300), newBacklog(seed, backlogRecords, 300)
		want, plainLoads := drainChains(t, plain, functions.Release060, jsonState)
		got, loads := drainChains(t, large, functions.Release070, jsonState)
		if !reflect.DeepEqual(got.state, want.state) || !reflect.DeepEqual(got.output, want.output) || len(want.state) != 300 {
			t.Errorf("seed %d: the %d states or the output differ from those of ordinary polls", seed, len(got.state))
		}
		if plain.largest != ingress.PollRecords || loads > plainLoads/2 {
			t.Errorf("seed %d: polls of %d loaded %d states, and polls of %d loaded %d", seed, plain.largest, plainLoads, large.largest, loads)
		}
		interrupted += got.queued
	}
	if interrupted == 0 {
		t.Error("no barrier interrupted a large poll")
	}
}

func TestPollsStayOrdinaryIfGroupingIsUselessOrChangesResults(t *testing.T) {
	for name, states := range map[string][]functions.StateSpec{
		"a number":          {{Name: "n", Type: "int64"}},
		"a broadcast state": {jsonState, {Name: "rules", Type: "broadcast[string]json"}},
	} {
		source := newBacklog(1, backlogRecords, 300)
		drainChains(t, source, functions.Release070, states...)
		if source.largest != ingress.PollRecords {
			t.Errorf("with %s, a poll had %d records", name, source.largest)
		}
	}
}
