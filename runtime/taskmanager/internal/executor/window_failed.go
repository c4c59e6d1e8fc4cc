package executor

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

const (
	// letterBytes limits the firing that a dead letter contains. It is half of Kafka's default
	// record limit.
	letterBytes = 512 << 10
	// maxFiringBytes leaves room in a call for the key's other states.
	maxFiringBytes = maxCallBytes - 2<<20
	// headerKept is the pseudo-header with the ID of a firing that is kept in the window state.
	headerKept = ":kept"
)

func hasHandler(m *functions.Message, name string) bool {
	return string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)) == name
}

// keptID returns the ID of the kept firing that m refers to, or 0.
func keptID(m *functions.Message) int64 {
	text := abi.PseudoHeader(m.Ext, headerKept)
	if text == nil || !hasHandler(m, abi.HandlerFire) {
		return 0
	}
	id, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || id < 1 || id > window.MaxKeptID {
		return 0
	}
	return id
}

// keep stores a firing in the window state, and makes m refer to it.
func (w *windower) keep(o *window.Operator, m *functions.Message) error {
	w.executor.sequence++
	// The ID is stored in decimal. With a fixed length, simulated runs replay exactly.
	id, first := window.MaxKeptID-int64(w.executor.seed()%(window.MaxKeptID/2)), len(w.store.applier.writes)
	o.Kept().Keep(id, m.Value)
	m.Ext = abi.AppendHeader(slices.Clip(m.Ext), headerKept, strconv.FormatInt(id, 10))
	return w.flush(first)
}

// flush applies the buffered writes from index first on.
func (w *windower) flush(first int) error {
	a := w.store.applier
	a.scope.Changed()
	err := a.state.Write(a.writes[first:])
	a.writes = a.writes[:first]
	return errors.Join(err, w.store.err)
}

// expand gives m the contents of the kept firing that it refers to, and reports whether they exist.
func (w *windower) expand(o *window.Operator, m *functions.Message, id int64) (bool, error) {
	pieces := o.Kept().Read(id)
	if pieces != nil {
		m.Value = bytes.Join(pieces, nil)
		return true, nil
	}
	return false, w.refuseRedrive(m, "firing-superseded", "a later firing of the window has replaced this one")
}

// refuseRedrive responds to a redrive that has had no effect.
func (w *windower) refuseRedrive(m *functions.Message, problem, title string) error {
	return w.store.applier.answer(m, router.Answer{Status: http.StatusConflict, Problem: &router.Problem{
		Type: problem, Title: title, Status: http.StatusConflict, Docs: "docs/windows.md#failures",
	}})
}

// admit reports whether a firing fits in a call, and dead-letters it otherwise.
func (w *windower) admit(m *functions.Message) (bool, error) {
	if len(m.Value) <= maxFiringBytes {
		return true, nil
	}
	cause := fmt.Sprintf("the window has %d bytes, and the limit of a firing is %d; read it with weir state get, and use shorter windows or an aggregation", len(m.Value), maxFiringBytes)
	if err := w.flush(0); err != nil { // keep reads what the firing has written
		return false, err
	}
	return false, w.executor.failAttempt(m, cause, true)
}

// failed prepares a failed message for a retry or a dead letter. It reports whether to ignore the
// failure instead.
func (w *windower) failed(m *functions.Message, terminal bool) (ignore bool, err error) {
	x := w.executor
	if w.merging != nil { // the session keeps both accumulators, and its firing merges them
		return true, nil
	}
	o := w.openAddress(m, functions.Hash(m.Key))
	if o == nil || !hasHandler(m, abi.HandlerFire) {
		return false, nil
	}
	last := terminal || int(m.Attempts)+1 >= x.scope.Plan.Functions[m.Target].Retry.Attempts
	if id := keptID(m); last && x.output.DryRun != nil { // a shadow's letters cannot be redriven
		return false, w.release(o, id)
	} else if id == 0 {
		if keyed.Redriven(m) || len(m.Value) <= letterBytes && !(last && o.Kept().Replaceable(m.Value)) {
			return false, nil
		}
		err = w.keep(o, m)
	}
	if len(m.Value) > letterBytes { // not JSON, so that no fire handler can take it for a window
		head, _, _ := bytes.Cut(m.Value[:256], []byte(`,"parts"`))
		m.Value = fmt.Appendf(nil, "window %s}: its %d bytes are kept in the key's state", head, len(m.Value))
	}
	return false, err
}

// release removes a kept firing at once, unless id is 0.
func (w *windower) release(o *window.Operator, id int64) error {
	if o == nil || id == 0 {
		return nil
	}
	first := len(w.store.applier.writes)
	o.Kept().Release(id)
	return w.flush(first)
}

// ReleaseFiring removes the kept firing that the message of a deleted dead letter refers to, if
// there is one. No batch may be running.
func ReleaseFiring(x *Executor, m *functions.Message) error {
	w := windowerOf(x)
	defer w.store.memory.Recycle()
	return w.release(w.openAddress(m, functions.Hash(m.Key)), keptID(m))
}
