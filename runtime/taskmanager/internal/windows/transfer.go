package windows

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

const (
	// A step of a transfer ends after stepBytes, or after stepEntries.
	stepBytes, stepEntries = 2 << 20, 4096
	// transferPrefix precedes a transfer's JSON. No window.Timer starts with it.
	transferPrefix = "keeping window "
	// partialPrefix starts a kept firing that lacks panes. It opens an array, so that no fire handler
	// can take the rest for a whole window.
	partialPrefix = `["partial",`
)

// transfer turns the panes of a window that cannot be assembled into a kept firing, and then into a
// dead letter. Every write also stays in memory until its checkpoint, so it takes one step per turn of
// the task, which waits while its changes are too large.
//
// Between steps, it is the value of the firing's message. That is parked, so checkpoints include it,
// and the address runs nothing that could change the panes. It needs wire.FeatureWindowTransfers.
type transfer struct {
	ID     int64          `json:"id"`    // of the kept firing
	Head   string         `json:"head"`  // the firing's message up to its parts
	Cause  string         `json:"cause"` // for the letter
	Panes  []transferPane `json:"panes"` // those that are left
	Done   int64          `json:"done"`  // chunks of the first of them
	Chunks int64          `json:"chunks"`
	Bytes  int            `json:"bytes"`

	Partial bool `json:"partial,omitempty"` // see ownPanes
}

type transferPane struct {
	Number int64 `json:"n"`
	Chunks int64 `json:"c,omitempty"`
	Remove bool  `json:"r,omitempty"` // no later firing needs it
}

func isTransfer(m *functions.Message) bool {
	return bytes.HasPrefix(m.Value, []byte(transferPrefix)) && functions.Ext(m.Ext, functions.TagWindowTimer) != nil
}

// untagged returns the extensions of a transfer's firing.
func untagged(ext []byte) (rest []byte) {
	for tag, value := range functions.Exts(ext) {
		if tag != functions.TagWindowTimer {
			rest = functions.AppendExt(rest, tag, value)
		}
	}
	return rest
}

// beginTransfers replaces the timer m by a transfer for each callback that the firing f is for.
func (w *Driver) beginTransfers(o *window.Operator, m *functions.Message, f window.Firing, cause error) {
	f.Parts, w.Scope.WindowTransfers = nil, true
	var messages []functions.Message
	add := func(timing window.Action, mark window.Mark) {
		messages = append(messages, *m)
		w.address(&messages[len(messages)-1], f, timing, mark)
	}
	if mark, needed := w.chains.FiringMark(m.Target, &f); needed {
		add(f.Timing%window.Cleanup, mark)
	}
	if o.Spec.Final && f.Last(o.Spec) {
		add(window.Cleanup, w.chains.FinalMark(m.Target, &f))
	}
	own := w.ownPanes(o, &f)
	if len(own) < len(f.Panes) {
		cause = fmt.Errorf("%w; the messages that it shares with the next window are kept with that one, which is too large as well", cause)
	}
	for i := range messages {
		t := transfer{ID: w.newKeptID(), Head: string(bytes.TrimSuffix(messages[i].Value, []byte("]}"))), Cause: cause.Error()}
		t.Partial = len(own) < len(f.Panes)
		for _, p := range own {
			t.Panes = append(t.Panes, transferPane{p.Number, p.Chunks, i == len(messages)-1 && w.bounded.removed[p.Number]})
		}
		messages[i].Ext = functions.AppendExt(slices.Clip(messages[i].Ext), functions.TagWindowTimer, nil)
		w.parkTransfer(&messages[i], &t)
	}
	if len(messages) > 0 {
		return
	}
	for _, p := range f.Panes { // no callback wants this firing
		for chunk := int64(0); w.bounded.removed[p.Number] && chunk <= p.Chunks; chunk++ {
			w.store.Write(window.ID{Pane: p.Number, Chunk: chunk}, nil)
		}
	}
}

// ownPanes returns the panes that the letter of an oversized window keeps. If those that it shares
// with the next window exceed the limit by themselves, that one will keep them. Otherwise an hour
// that slides by a minute would be stored 60 times.
func (w *Driver) ownPanes(o *window.Operator, f *window.Firing) []window.Pane {
	var next int64 // the first pane of the next window; a count window has just removed the earlier ones
	switch {
	case !window.Overlaps(o.Spec):
		return f.Panes
	case o.Spec.Kind == abi.WindowSliding:
		next = o.Assign(f.Start + o.Spec.Slide).Pane
	case o.Spec.Kind == abi.WindowCalendar:
		next = o.Assign(f.Start).Pane + 1
	}
	own, size := f.Panes, 0
	chunks := boundedStore{paneStore: &w.store, operator: o}
	for ; len(own) > 0; own = own[:len(own)-1] {
		p := &own[len(own)-1]
		if p.Number < next || w.bounded.removed[p.Number] {
			break
		}
		chunks.Read(nil, window.ID{Pane: p.Number, Chunk: 1}, int(p.Chunks))
		size += w.bounded.dataBytes(p)
	}
	if size+chunks.chunkBytes > maxFiringBytes {
		return own
	}
	return f.Panes
}

func (w *Driver) parkTransfer(m *functions.Message, t *transfer) {
	encoded, _ := json.Marshal(t) // it has only strings and numbers
	m.Value = append([]byte(transferPrefix), encoded...)
	w.Queue.Park(m, w.Scope.Steady+1)
}

// continueTransfer takes the next step of the transfer in m.
func (w *Driver) continueTransfer(o *window.Operator, m *functions.Message) error {
	var t transfer
	if err := json.Unmarshal(m.Value[len(transferPrefix):], &t); err != nil {
		return w.effects.DeadLetter(m, fmt.Sprintf("cannot continue to keep the window: %v", err))
	}
	piece := t.take(&w.store)
	t.Chunks, t.Bytes = o.Kept().Append(t.ID, t.Chunks, piece), t.Bytes+len(piece)
	if len(t.Panes) > 0 {
		w.parkTransfer(m, &t)
		return w.flush(0)
	}
	o.Kept().Complete(t.ID, t.Chunks, []byte(t.Head))
	if err := w.flush(0); err != nil {
		return err
	}
	m.Ext = untagged(m.Ext)
	refer(m, t.ID)
	m.Value = summary([]byte(t.Head), t.Bytes)
	return w.handlers.Fail(m, errors.New(t.Cause), true)
}

// take returns the next piece of the firing's message, and removes the entries that it replaces.
func (t *transfer) take(s *paneStore) (piece []byte) {
	opening, closing := t.Head, "]}"
	if t.Partial {
		opening, closing = partialPrefix+opening, closing+"]"
	}
	if t.Bytes == 0 {
		piece = append(piece, opening...)
	}
	var values [][]byte
	for n := 0; len(t.Panes) > 0 && len(piece) < stepBytes && n < stepEntries; n++ {
		p := t.Panes[0]
		id, left := window.ID{Pane: p.Number, Chunk: t.Done + 1}, p.Chunks-t.Done
		t.Done++
		if left <= 0 { // the pane's own entry has its latest messages
			id.Chunk, left, t.Panes, t.Done = 0, 1, t.Panes[1:], 0
		}
		if len(values) == 0 {
			values = s.readSome(nil, id, int(left))
		}
		part := window.Pane{Data: values[0]}
		if id.Chunk == 0 {
			part.Parse(id.Pane, values[0])
		}
		if t.Bytes+len(piece) > len(opening) {
			piece = append(piece, ',')
		}
		piece, values = append(piece, part.Data...), values[1:]
		if p.Remove {
			s.Write(id, nil)
		}
	}
	if len(t.Panes) == 0 {
		piece = append(piece, closing...)
	}
	return piece
}
