package capture_test

import (
	"bytes"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

func TestAnEntryHasNoHeadersAndNoQueriesOrBodiesOfCalls(t *testing.T) {
	m, header := effectstest.Request("ann", "pay"), abi.AppendHeader(nil, "x-token", "secret")
	m.Ext = abi.AppendHeader(append(m.Ext, header...), abi.HeaderQuery, "token=secret")
	r := capture.Begin(tasktest.NewScope(t, nil), nil, &m, 0)
	r.KeepForHistory(false)
	for _, path := range []string{"/charge?card=secret", "/charge?card=secret\xff"} {
		r.Effect(&abi.Op{Kind: abi.Request, Type: []byte("POST"), Key: []byte(path), Value: []byte("secret"), Ext: header}, 0, nil, nil)
	}
	r.Effect(&abi.Op{Kind: abi.Respond, Ext: header}, 0, nil, nil)
	if r.Entry() != nil {
		t.Error("a message that was put off has an entry")
	}
	r.End(capture.Applied)
	e := r.Entry()
	if stored := e.Append(nil); bytes.Contains(stored, []byte("secret")) || len(e.Effects) != 3 || e.Effects[1].Key.Text != "POST /charge" || e.Cut() {
		t.Errorf("%q", stored)
	}
}

func TestAnEntryHasOnlyTheSizeOfAServicesResponse(t *testing.T) {
	m := functions.Message{Kind: functions.KindSend, Key: []byte("ann"), Value: []byte("secret"), Ext: abi.AppendHeader(nil, abi.HeaderStatus, "200")}
	r := capture.Begin(tasktest.NewScope(t, nil), nil, &m, 0)
	r.KeepForHistory(true)
	r.End(capture.Applied)
	if e := r.Entry(); e.Input.Text != "" || e.Input.Size != len(m.Value) || e.Cut() {
		t.Errorf("%+v", e.Input)
	}
}

func TestAMapEntryThatIsClearedAndSetHasOneChange(t *testing.T) {
	k := effectstest.New(t, tasktest.NewScope(t, nil, functions.StateSpec{Name: "m", Type: "map[string]string"}))
	m := effectstest.Request("ann", "replace")
	write := func(name, value string) statestore.Entry {
		key := append([]byte("\x03\x00ann"), name...)
		return statestore.Entry{Group: k.Scope.GroupOf(m.Key), State: functions.MapEntries, Hash: functions.Hash(key), Key: key, Value: []byte(value), Present: value != ""}
	}
	k.Must(k.State.Write([]statestore.Entry{write("a", "x"), write("b", "x")}))
	r := capture.Begin(k.Scope, k.State, &m, 0)
	r.KeepForHistory(false)
	r.End(capture.Applied)
	k.Must(r.States([]statestore.Entry{write("a", ""), write("b", ""), write("a", "x"), write("b", "y")}))
	if s := r.Entry().States; len(s) != 1 || s[0].Entry.Text != "b" || s[0].Before.Text != "x" || s[0].After.Text != "y" {
		t.Errorf("%+v", s)
	}
}
