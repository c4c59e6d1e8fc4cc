package taskmanager

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// drawingModule draws the effects of a message from its key: most are usual, and the others are beside one thing that is.
type drawingModule struct{ countingModule }

func (drawingModule) NewInvoker(func(int, []byte)) (Invoker, error) {
	return &drawing{counting{out: make([]byte, 1<<20)}}, nil
}

type drawing struct{ counting }

func (d *drawing) Call(in []byte, _ int64, _ uint64) ([]byte, error) {
	if err := d.reader.Open(in); err != nil {
		return nil, err
	}
	for d.writer.Reset(d.out); d.reader.Next(); {
		d.writer.Group()
		random := rand.New(rand.NewPCG(functions.Hash(d.reader.Key), 1))
		seldom := func(usual, other []byte) []byte { return [][]byte{other, usual}[min(random.IntN(12), 1)] }
		for d.reader.NextMessage() {
			seen := fmt.Appendf(nil, "%d %d %q %q", d.reader.Kind(), d.reader.Time(), d.reader.Value, d.reader.Ext())
			switch key := seldom(seldom(fmt.Append(nil, 100+random.IntN(900)), nil), []byte("bert")); random.IntN(3) {
			case 0:
				d.writer.Op(&abi.Op{Kind: abi.Egress, Target: seldom(benchEgress, []byte("off")), Key: key, Value: []byte("the same")})
			case 1:
				d.writer.Op(&abi.Op{Kind: abi.Send, Target: seldom(relayed.Target, []byte("bench/other")), Key: seldom(key, make([]byte, maxKeyBytes+1)), Value: seen})
			}
			d.writer.Commit()
			if index := random.IntN(8); index < 3 { // the third is not declared
				d.writer.State(index, seen, false)
			}
		}
	}
	return d.out[:d.writer.Finish()], d.reader.Err()
}

// drawnRecords have keys of their own; some have a header, or lack what a record has to have.
func drawnRecords() []router.Record {
	records := make([]router.Record, 4*pollRecords)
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
			r.Key = bytes.Repeat(r.Key, maxKeyBytes)[:maxKeyBytes+1]
		}
	}
	return records
}

// done is all that a task has made of its records.
func done(t *testing.T, task *task) map[string]any {
	var state []string
	for group := range functions.KeyGroup(task.groups) {
		err := task.state.Each(group, task.now, func(e statestore.Entry) bool {
			state = append(state, fmt.Sprintf("%d %s %s %d", e.State, e.Key, e.Value, e.Expires))
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(state)
	output := map[bool][]string{}
	for r, err := range router.EgressRecords(bytes.Join(task.outboxes.take()[0], nil)) {
		letter := len(r.Ext) > 0
		output[letter] = append(output[letter], fmt.Sprint(*r, err))
	}
	slices.Sort(output[true]) // a record that is refused does not wait for the batch of those before it
	task.closeFrame(&task.out[1])
	away := map[functions.Kind][]string{} // nor does one for the other task
	for _, frame := range task.out[1].queue {
		var m functions.Message
		for rest := frame[wire.FrameHeader:]; len(rest) > 0; rest = rest[m.Size():] {
			if _, err := functions.ParseMessage(rest, &m); err != nil {
				t.Fatal(err)
			}
			away[m.Kind] = append(away[m.Kind], fmt.Sprint(m))
		}
	}
	return map[string]any{
		"state": state, "output": output[false], "letters": output[true], "records of the other task": away[functions.KindIngress], "messages for it": away[functions.KindSend],
		"messages": bytes.Join(task.mailbox.chunks, nil),
		"failures": task.stats.failures.Load(), "dead letters": task.stats.deadLetters.Load(), "ingress bytes": task.account.spent[ingressBytes],
		"egress bytes": task.account.spent[egressBytes],
	}
}

func TestUsualRecordsAndSingleEffectsComeToWhatAllOthersDo(t *testing.T) {
	fetch := &router.Fetch{Partition: router.Partition{Ingress: "in", Topic: "in", ID: 3}, Records: drawnRecords()}
	made := func(take func(*task, *ingress) error) map[string]any {
		task := benchTaskOf(t, functions.ExactlyOnce, &endless{}, drawingModule{}, &functions.Description{ABI: abi.Version, Functions: []functions.FunctionSpec{
			{Type: benchCounter, States: []functions.StateSpec{{Name: "a"}, {Name: "b", Expires: &functions.Expiry{After: functions.AfterWrite, Millis: 5000}}}},
		}})
		task.tasks, task.out = 2, make([]outbound, 2) // without credit
		task.now, task.program.clusters[0].egress = 1e6, &shortKeys{}
		if err := take(task, &task.ingresses[0]); err != nil {
			t.Fatal(err)
		}
		return done(t, task)
	}
	got := made(func(task *task, in *ingress) error {
		if err := task.take(in, fetch, true); err != nil {
			return err
		}
		return task.callAll()
	})
	want := made(func(task *task, in *ingress) error { // the first op of a call is checked in full
		in.origin = appendOrigin(nil, &in.routes[0], &fetch.Partition)
		for i := range fetch.Records {
			task.resetBatches()
			if err := task.takeAny(in, fetch, &fetch.Records[i], true); err != nil {
				return err
			}
			if err := task.callAll(); err != nil {
				return err
			}
		}
		return nil
	})
	for what := range want {
		if !reflect.DeepEqual(got[what], want[what]) || reflect.ValueOf(want[what]).IsZero() {
			t.Errorf("%s: %.400q, want %.400q", what, fmt.Sprint(got[what]), fmt.Sprint(want[what]))
		}
	}
}
