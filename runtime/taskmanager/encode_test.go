package taskmanager

import (
	"bytes"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

func TestAGroupThatIsWrittenAtOnceIsWhatItWouldBeElse(t *testing.T) {
	task := benchTaskOf(t, functions.ExactlyOnce, &endless{}, drawingModule{}, &functions.Description{ABI: abi.Version, Functions: []functions.FunctionSpec{
		{Type: benchCounter, States: []functions.StateSpec{{Name: "a"}}},
	}})
	origin := functions.AppendExt(nil, functions.TagCoordinates, make([]byte, 14))
	typed := func(ext []byte) []byte {
		return functions.AppendExt(bytes.Clone(ext), functions.TagType, []byte("a/type"))
	}
	record := func(key string, ext []byte) functions.Message {
		return functions.Message{Sender: functions.NoSender, Kind: functions.KindIngress, Time: 7, Key: []byte(key), Value: []byte("of " + key), Ext: ext}
	}
	b := &task.batches[0]
	for _, m := range []functions.Message{
		{Kind: functions.KindSend, Key: []byte("sent"), SenderKey: []byte("sender"), Value: []byte("1")},
		record("behind a sender", origin), record("typed", typed(nil)), record("with origin and type", typed(origin)),
		record("twice", origin), record("twice", origin), record("last, without a state", origin),
	} {
		b.Add(&m, functions.Hash(m.Key))
	}
	for i := range b.NumGroups {
		b.entries = append(b.entries, statestore.Entry{Value: []byte("state"), Present: i < b.NumGroups-1})
	}
	if refused := task.encode(b); refused != "" {
		t.Fatal(refused)
	}
	got := bytes.Clone(b.encoder.Bytes())
	task.sequence = 0
	b.encoder.Reset(task.scope.Now, task.seed())
	for i, g := range b.Groups[:b.NumGroups] {
		b.encoder.Group(0, b.Messages[g.First].Key)
		b.encoder.State(b.entries[i].Value, b.entries[i].Present)
		for at := g.First; at >= 0; at = b.Next[at] {
			task.encodeMessage(b, &b.Messages[at])
		}
	}
	if want := b.encoder.Bytes(); !bytes.Equal(got, want) {
		t.Errorf("the batch is\n%q, want\n%q", got, want)
	}
}
