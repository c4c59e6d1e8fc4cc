package guest

import (
	"bytes"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/statestore"
)

func TestACallIsBoundedAsInstancesAre(t *testing.T) {
	if MaxCallBytes != wasm.MaxInputBytes {
		t.Errorf("calls have up to %d bytes, and instances take %d", MaxCallBytes, wasm.MaxInputBytes)
	}
}

func TestAGroupThatIsWrittenAtOnceIsWhatItWouldBeElse(t *testing.T) {
	x := NewRunner(effectstest.New(t, tasktest.NewScope(t, nil, functions.StateSpec{Name: "a"})).Applier, Config{})
	origin := functions.AppendExt(nil, functions.TagCoordinates, make([]byte, 14))
	typed := func(ext []byte) []byte {
		return functions.AppendExt(bytes.Clone(ext), functions.TagType, []byte("a/type"))
	}
	record := func(key string, ext []byte) functions.Message {
		return functions.Message{Sender: functions.NoSender, Kind: functions.KindIngress, Time: 7, Key: []byte(key), Value: []byte("of " + key), Ext: ext}
	}
	b := new(Call)
	for _, m := range []functions.Message{
		{Kind: functions.KindSend, Key: []byte("sent"), SenderKey: []byte("sender"), Value: []byte("1")},
		record("behind a sender", origin), record("typed", typed(nil)), record("with origin and type", typed(origin)),
		record("twice", origin), record("twice", origin), record("last, without a state", origin),
	} {
		b.Add(&m, functions.Hash(m.Key))
	}
	for i := range b.NumGroups {
		b.States = append(b.States, statestore.Entry{Value: []byte("state"), Present: i < b.NumGroups-1})
	}
	if refused := x.Encode(b); refused != nil {
		t.Fatal(refused)
	}
	got := bytes.Clone(b.Encoder.Bytes())
	x.sequence = 0
	b.Encoder.Reset(x.Scope.Now, x.seed())
	for i, g := range b.Groups[:b.NumGroups] {
		b.Encoder.Group(0, b.Messages[g.First].Key)
		b.Encoder.State(b.States[i].Value, b.States[i].Present)
		for at := g.First; at >= 0; at = b.Next[at] {
			x.encodeMessage(b, &b.Messages[at])
		}
	}
	if want := b.Encoder.Bytes(); !bytes.Equal(got, want) {
		t.Errorf("the batch is\n%q, want\n%q", got, want)
	}
}
