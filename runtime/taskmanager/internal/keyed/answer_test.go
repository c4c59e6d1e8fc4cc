package keyed

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

func requestFor(handler string) *functions.Message {
	return &functions.Message{Kind: functions.KindRequest, Key: []byte("ann"), Ext: abi.AppendHeader(nil, abi.HeaderHandler, handler)}
}

func TestResponsesOfEarlierReleasesMatchEveryHandler(t *testing.T) {
	st := New(&scope.Scope{Groups: 1, Now: 1}, memory.New(memory.Config{To: 1}))
	for name, value := range map[string]string{
		"done":  `{"Status":201,"Body":null,"Epoch":0,"Replayed":false,"Problem":null}`,
		"held":  `{"Status":202,"Body":null,"Epoch":0,"Replayed":false,"Problem":null,"Held":"dA=="}`,
		"\x00t": `[{"idempotency":"held","correlation":5,"expires":1000}]`,
	} {
		key := []byte("\x00\x00\x03\x00ann" + name)
		if err := st.Write([]statestore.Entry{{State: functions.AnswersState, Hash: functions.Hash(key), Key: key, Value: []byte(value), Present: true}}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := st.Complete(requestFor("step"), []byte("t"), router.Answer{Status: 201}); err != nil {
		t.Fatal(err)
	}
	for _, handler := range []string{"", "pay"} {
		for _, key := range []string{"done", "held"} {
			if got, err := st.Answer(requestFor(handler), []byte(key)); err != nil || got.Status != 201 {
				t.Errorf("handler %q, key %s: got %+v, %v", handler, key, got, err)
			}
		}
	}
}

func TestResponseOutlivesThatOfAnotherHandler(t *testing.T) {
	s := &scope.Scope{Groups: 1, Now: 1}
	st, key := New(s, memory.New(memory.Config{To: 1})), []byte("id")
	for _, handler := range []string{"pay", "refund"} {
		if err := st.SaveAnswer(requestFor(handler), key, &router.Answer{Status: 200}); err != nil {
			t.Fatal(err)
		}
		s.Now += idempotencyTTL.Milliseconds() * 2 / 3
	}
	for handler, want := range map[string]int{"pay": 0, "refund": 200} {
		if got, err := st.Answer(requestFor(handler), key); err != nil || got.Status != want {
			t.Errorf("%s: got %+v, %v, want status %d", handler, got, err, want)
		}
	}
}
