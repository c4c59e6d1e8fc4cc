package taskmanager

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// drawingModule draws the effects of a message from its record: most are usual, and like those of the records around it, and the others are beside one thing that is.
type drawingModule struct{ countingModule }

func (drawingModule) NewInvoker(func(int, []byte)) (Invoker, error) {
	return &drawing{counting: counting{out: make([]byte, 1<<20)}}, nil
}

type drawing struct {
	counting
	maps *Maps
}

func (d *drawing) ServeMaps(m *Maps) { d.maps = m }

func (d *drawing) Call(in []byte, _ int64, _ uint64) ([]byte, error) {
	if err := d.reader.Open(in); err != nil {
		return nil, err
	}
	d.writer.Reset(d.out)
	for group := 0; d.reader.Next(); group++ {
		d.writer.Group()
		for d.reader.NextMessage() {
			d.draw(group)
		}
	}
	return d.out[:d.writer.Finish()], d.reader.Err()
}

func (d *drawing) draw(group int) {
	random, around := rand.New(rand.NewPCG(functions.Hash(d.reader.Key), uint64(d.reader.Time()))), rand.New(rand.NewPCG(uint64(d.reader.Time()/20), 2))
	seldom := func(usual, other []byte) []byte { return [][]byte{other, usual}[min(random.IntN(24), 1)] }
	mostly := func(n int) int { return []int{random.IntN(n), around.IntN(n)}[min(random.IntN(8), 1)] }
	state, _ := d.reader.State(0)
	if !bytes.Equal(d.reader.Type(), functions.Ext(d.reader.Ext(), functions.TagType)) {
		panic(fmt.Sprintf("a message of type %q has the extensions %q", d.reader.Type(), d.reader.Ext()))
	}
	seen := fmt.Appendf(nil, "%x %d %d %d %q %q", functions.Hash(state), d.reader.Function(), d.reader.Kind(), d.reader.Time(), d.reader.Value, d.reader.Ext())
	switch key := seldom(seldom(fmt.Append(nil, 100+random.IntN(900)), seldom(nil, []byte{})), []byte("bert")); mostly(3) {
	case 0:
		d.writer.Op(&abi.Op{Kind: abi.Egress, Target: seldom(benchEgress, []byte("off")), Key: key, Value: seen[:8]})
	case 1:
		d.writer.Op(&abi.Op{Kind: abi.Send, Target: seldom(relayed.Target, []byte("bench/other")), Key: seldom(key, make([]byte, keyed.MaxKeyBytes+1)), Value: seen})
	}
	entries := mostly(2)
	if random.IntN(100) == 0 {
		entries = functions.MaxMapIndex/functions.MaxMapKey + 1
	}
	for i := range entries {
		d.maps.MapSet(group, 0, 0, fmt.Appendf(nil, "%0*d", functions.MaxMapKey, i), seen)
	}
	d.writer.Commit()
	if index := mostly(5); index < 3 { // the third is not declared
		d.writer.State(index, seen, false)
	}
}

// drawnRecords have keys of their own; some have a header, or lack what a record has to have.
func drawnRecords() []router.Record {
	records := make([]router.Record, 4*ingress.PollRecords)
	for i := range records {
		r := &records[i]
		r.Key, r.Value, r.Time, r.Offset = fmt.Append(nil, "key ", i), fmt.Append(nil, i), int64(1000+i), int64(2*i)
		switch i % 97 {
		case 10:
			r.Headers = []router.Header{{Key: "name", Value: []byte("value")}}
		case 20:
			r.Key = []byte{}
		case 30:
			r.Value = nil
		case 40:
			r.Oversized = true
		case 50:
			r.Key = bytes.Repeat(r.Key, keyed.MaxKeyBytes)[:keyed.MaxKeyBytes+1]
		}
	}
	return records
}

// done is all that a task has made of its records.
func done(t *testing.T, task *testTask) map[string]any {
	var state []string
	for group := range functions.KeyGroup(task.scope.Groups) {
		err := task.state.Each(group, task.scope.Now, func(e statestore.Entry) bool {
			state = append(state, fmt.Sprintf("%d %s %s %d", e.State, e.Key, e.Value, e.Expires))
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(state)
	output := map[bool][]string{}
	for r, err := range router.EgressRecords(bytes.Join(task.output.Seal().Outboxes[0], nil)) {
		letter := len(r.Ext) > 0
		text := fmt.Sprint(r.Topic, r.Key, r.Value, r.Time, err)
		for name, value := range router.Headers(r.Ext) {
			if string(name) != "weir-letter" { // numbered in the order of the failures
				text += fmt.Sprintf(" %s=%s", name, value)
			}
		}
		output[letter] = append(output[letter], text)
	}
	slices.Sort(output[true]) // a record that is refused does not wait for the batch of those before it
	task.exchange.Flush()
	task.output.UpdateStats()
	away := map[functions.Kind][]string{} // nor does one for the other task
	for _, part := range task.exchange.Capture() {
		var m functions.Message
		for rest := part.Run; len(rest) > 0; rest = rest[m.Size():] {
			if _, err := functions.ParseMessage(rest, &m); err != nil {
				t.Fatal(err)
			}
			away[m.Kind] = append(away[m.Kind], fmt.Sprint(m))
		}
	}
	return map[string]any{
		"state": state, "output": output[false], "letters": output[true], "records of the other task": away[functions.KindIngress], "messages for it": away[functions.KindSend],
		"messages": bytes.Join(task.queue.Chunks(), nil),
		"failures": task.scope.Stats.Failures.Load(), "dead letters": task.scope.Stats.DeadLetters.Load(), "ingress bytes": task.account.Unsettled(quota.IngressBytes),
		"records": task.scope.Stats.Out.Load(), "egress bytes": task.account.Unsettled(quota.EgressBytes),
	}
}

// made is what a task with three functions that draw has done, when it was given something. The last two have one value each.
func made(t *testing.T, give func(*testTask, *ingress.Source) error) map[string]any {
	entries := functions.StateSpec{Name: "c", Type: "map[string]bytes"}
	task := benchTaskOf(t, functions.ExactlyOnce, &endless{}, drawingModule{}, &functions.Description{ABI: abi.Version, Functions: []functions.FunctionSpec{
		{Type: benchCounter, States: []functions.StateSpec{{Name: "a"}, {Name: "b", Expires: &functions.Expiry{After: functions.AfterWrite, Millis: 5000}}, entries}},
		{Type: functions.TypeName{Namespace: "bench", Name: "x"}, States: []functions.StateSpec{{Name: "a"}, entries}},
		{Type: functions.TypeName{Namespace: "bench", Name: "y"}, States: []functions.StateSpec{{Name: "a"}, entries}},
	}})
	task.scope.FlatMaps.Store(true) // so that a full map refuses some groups
	task.scope.Tasks = 2
	*task.exchange = *exchange.New(exchange.Config{Tasks: 2, Groups: task.scope.Groups, Queue: task.queue, Store: task.spill}) // without credit
	task.scope.Now, task.scope.Plan.Clusters[0].Egress = 1e6, &shortKeys{}
	if err := errors.Join(give(task, &task.ingress.Sources[0]), task.executor.Flush()); err != nil {
		t.Fatal(err)
	}
	return done(t, task)
}

// alone runs the batch at hand, so that the next message has one of its own: the first op of a call is checked in full.
func alone(task *testTask) error {
	defer task.executor.Reset()
	return task.executor.Flush()
}

func compareDone(t *testing.T, got, want map[string]any, unused ...string) {
	t.Helper()
	for what := range want {
		if !reflect.DeepEqual(got[what], want[what]) || reflect.ValueOf(want[what]).IsZero() != slices.Contains(unused, what) {
			t.Errorf("%s: %.400q, want %.400q", what, fmt.Sprint(got[what]), fmt.Sprint(want[what]))
		}
	}
}

func TestUsualRecordsAndSingleEffectsComeToWhatAllOthersDo(t *testing.T) {
	fetch := &router.Fetch{Partition: router.Partition{Ingress: "in", Topic: "in", ID: 3}, Records: drawnRecords()}
	got := made(t, func(task *testTask, in *ingress.Source) error { return task.ingress.Route(in, fetch, true) })
	want := made(t, func(task *testTask, in *ingress.Source) (err error) {
		task.queue.Park(&functions.Message{Key: []byte("unrelated")}, 1) // disables the fast path
		for i := range fetch.Records {
			err = errors.Join(err, task.ingress.Route(in, &router.Fetch{Partition: fetch.Partition, Records: fetch.Records[i : i+1]}, true), alone(task))
		}
		return err
	})
	compareDone(t, got, want)
}

func TestFunctionsThatShareABatchKeepTheirOwnStatesAndNames(t *testing.T) {
	give := func(behind func(*testTask) error) func(*testTask, *ingress.Source) error {
		return func(task *testTask, _ *ingress.Source) (err error) {
			random := rand.New(rand.NewPCG(1, 2))
			for i := range 4000 {
				m := functions.Message{Sender: functions.NoSender, Kind: functions.KindSend, Time: int64(i), Key: fmt.Append(nil, "key ", i%200), Value: []byte("v")}
				if hash := functions.Hash(m.Key); functions.Owner(functions.GroupOf(hash, task.scope.Groups), task.scope.Groups, task.scope.Tasks) == task.scope.ID {
					if m.Target = uint16(min(random.IntN(5), 2)); i%3 == 0 {
						m.Ext = functions.AppendExt(nil, functions.TagType, fmt.Append(nil, "type ", i))
					}
					err = errors.Join(err, task.executor.Add(&m, hash), behind(task))
				}
			}
			return err
		}
	}
	compareDone(t, made(t, give(func(*testTask) error { return nil })), made(t, give(alone)), "records of the other task", "ingress bytes")
}
