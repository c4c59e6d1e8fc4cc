package windows

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// maxFiringBytes leaves room in a call for the key's other states.
const maxFiringBytes = guest.MaxCallBytes - 2<<20

var errOversized = fmt.Errorf("the window exceeds the limit of a firing, which is %d bytes; read it with weir state get, and use shorter windows or an aggregation", maxFiringBytes)

// newKeptID returns an ID for a kept firing. It is stored in decimal. With a fixed length, simulated
// runs replay exactly.
func (w *Driver) newKeptID() int64 {
	return window.MaxKeptID - int64(w.guest.Random()%(window.MaxKeptID/2))
}

// refer makes m refer to a kept firing.
func refer(m *functions.Message, id int64) {
	m.Ext = abi.AppendHeader(slices.Clip(m.Ext), deadletter.HeaderKept, strconv.FormatInt(id, 10))
}

// summary stands for a kept firing in a letter. It is not JSON, so that no fire handler can take it
// for a window.
func summary(start []byte, size int) []byte {
	head, _, _ := bytes.Cut(start, []byte(`,"parts"`))
	return fmt.Appendf(nil, "window %s}: its %d bytes are kept in the key's state", head, size)
}

// keep stores a firing in the window state, and makes m refer to it.
func (w *Driver) keep(o *window.Operator, m *functions.Message) error {
	id, first := w.newKeptID(), len(w.effects.Writes)
	o.Kept().Keep(id, m.Value)
	refer(m, id)
	return w.flush(first)
}

// flush applies the buffered writes from index first on.
func (w *Driver) flush(first int) error {
	return errors.Join(w.effects.Flush(first), w.store.err)
}

// expand gives m the contents of the kept firing that it refers to, and reports whether it did.
func (w *Driver) expand(o *window.Operator, m *functions.Message, id int64) (bool, error) {
	s := w.bound(o, measuring)
	pieces := o.Kept().Read(id)
	o.Store = &w.store
	if s.exceeded() {
		if unfit := w.reserve(s.chunkBytes); unfit != nil {
			return false, w.handlers.Fail(m, unfit, errors.Is(unfit, errOversized))
		}
		pieces = o.Kept().Read(id)
	}
	if len(pieces) > 0 && bytes.HasPrefix(pieces[0], []byte(partialPrefix)) {
		return false, w.handlers.Fail(m, errOversized, true)
	}
	if pieces != nil {
		m.Value = bytes.Join(pieces, nil)
		return true, nil
	}
	return false, w.refuseRedrive(m, "firing-superseded", "a later firing of the window has replaced this one")
}

// refuseRedrive responds to a redrive that has had no effect.
func (w *Driver) refuseRedrive(m *functions.Message, problem, title string) error {
	return w.effects.Answer(m, router.Answer{Status: http.StatusConflict, Problem: &router.Problem{
		Type: problem, Title: title, Status: http.StatusConflict, Docs: "docs/reference/event-time.md#failures",
	}})
}

// incomplete reports whether m would give the final callback contents that may lack panes.
func (w *Driver) incomplete(m *functions.Message) bool {
	mark := w.chains.MarkOf(m)
	return mark.Stage == window.Final && mark.Obstacle == window.ByLateness && firings.IsFiring(m) && !keyed.Redriven(m)
}

// admit reports whether a firing can run, and dead-letters it otherwise.
func (w *Driver) admit(m *functions.Message) (bool, error) {
	var cause error
	switch {
	case len(m.Value) > maxFiringBytes: // fire has measured only its stored contents
		cause = errOversized
	case w.incomplete(m):
		cause = errors.New(window.ShortenedLateness + "; redrive this letter to call Final with these contents")
	default:
		return true, nil
	}
	if err := w.flush(0); err != nil { // keep reads what the firing has written
		return false, err
	}
	return false, w.handlers.Fail(m, cause, true)
}

// Failed prepares a failed message for a retry or a dead letter. It reports whether it has handled
// the failure instead.
func (w *Driver) Failed(m *functions.Message, cause error, terminal bool) (handled bool, err error) {
	if errors.Is(cause, errDroppedLate) {
		return true, w.refuseRedrive(m, "dropped-late", cause.Error())
	}
	if w.merging != nil { // the session keeps both accumulators, and its firing merges them
		return true, nil
	}
	failed := !guest.IsShortage(cause)
	last := failed && w.effects.LastAttempt(m, terminal)
	o := w.openAddress(m, functions.Hash(m.Key))
	if failed && w.chains.Failed(m, last) { // no letter would refer to a kept firing
		return true, w.release(o, firings.KeptID(m))
	}
	if o == nil || !firings.IsFiring(m) {
		return false, nil
	}
	if id := firings.KeptID(m); last && w.Output.DryRun != nil { // a shadow's letters cannot be redriven
		return false, w.release(o, id)
	} else if id == 0 {
		if keyed.Redriven(m) || len(m.Value) <= firings.LetterBytes && !(last && o.Kept().Replaceable(m.Value)) {
			return false, nil
		}
		err = w.keep(o, m)
	}
	if len(m.Value) > firings.LetterBytes {
		m.Value = summary(m.Value[:256], len(m.Value))
	}
	return false, err
}

// release removes a kept firing at once, unless id is 0.
func (w *Driver) release(o *window.Operator, id int64) error {
	if o == nil || id == 0 {
		return nil
	}
	first := len(w.effects.Writes)
	o.Kept().Release(id)
	return w.flush(first)
}

// ReleaseFiring removes the kept firing that the message of a deleted dead letter refers to, if
// there is one. No batch may be running.
func (w *Driver) ReleaseFiring(m *functions.Message) error {
	defer w.store.memory.Recycle()
	return w.release(w.openAddress(m, functions.Hash(m.Key)), firings.KeptID(m))
}
