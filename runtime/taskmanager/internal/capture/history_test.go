package capture_test

import (
	"bytes"
	"testing"

	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/sdk/abi"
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
