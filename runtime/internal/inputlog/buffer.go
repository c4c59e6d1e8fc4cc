package inputlog

import (
	"cmp"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// sectionBytes is the size at which a section ends. Readers hold whole sections.
const sectionBytes = 256 << 10

// Buffer collects entries. The zero value is empty.
type Buffer struct {
	Bytes    int
	Count    int64 // see Entry.Counted
	sections [][]byte
	times    []byte // see Timing

	unanswered map[RequestID]place
}

// Add copies an entry.
func (b *Buffer) Add(e *Entry) {
	if n := len(b.sections); n == 0 || len(b.sections[n-1]) >= sectionBytes {
		b.sections = append(b.sections, make([]byte, 0, min(max(b.Bytes, 1<<10), sectionBytes*9/8)))
	}
	b.expectAnswer(e)
	last := &b.sections[len(b.sections)-1]
	b.Bytes -= len(*last)
	*last = e.append(*last)
	b.Bytes += len(*last)
	if e.Counted() {
		b.Count++
	}
}

// Void adds a Failure or a Duplicate for m, if the log has it.
func (b *Buffer) Void(m *functions.Message, kind Kind) {
	origin := functions.Ext(m.Ext, tags.Origin)
	kept := origin != nil && len(origin) != len(identity.ID{})
	if kept && m.Kind == functions.KindRequest && AcceptedAt(m) == 0 && functions.Ext(m.Ext, tags.Redrive) == nil {
		id := IDOf(m.Ext)
		b.Add(&Entry{Kind: kind, Message: functions.Message{Value: id[:]}})
	}
}

// Note adds Unfinished or Finished for m, if it has an identity.
func (b *Buffer) Note(m *functions.Message, kind Kind) {
	if functions.Ext(m.Ext, tags.Origin) != nil && !identity.IsQuiet(m.Ext) {
		id := identity.Of(m)
		b.NoteID(id[:], kind)
	}
}

// NoteID adds Unfinished or Finished for the work with an identity.
func (b *Buffer) NoteID(id []byte, kind Kind) {
	b.Add(&Entry{Kind: kind, Message: functions.Message{Value: id}})
}

// NoteResponse adds a Failure if a response tells the client of m that the request has failed.
func (b *Buffer) NoteResponse(m *functions.Message, a *router.Answer) {
	if a.Problem == nil && !a.Replayed && a.Status >= 500 { // the function's own
		b.Void(m, Failure)
	}
	if a.Problem == nil || a.Replayed {
		return
	}
	switch a.Problem.Type {
	case "invocation-failed", "request-rejected", "bad-body", "share-used-up", "quota-used-up", "disk-used-up", "workflow-not-found", "workflow-finished", "workflow-full":
		b.Void(m, Failure)
		b.Note(m, Unfinished)
	}
}

// Write adds the entries to a file, as those of a checkpoint.
func (b *Buffer) Write(w *checkpoint.Writer, number uint64) (err error) {
	var e Entry
	for _, section := range b.sections {
		for rest := section; len(rest) > 0 && err == nil; rest, err = e.parse(rest) {
			le.PutUint64(rest, number)
		}
		if err == nil {
			err = writeSection(w, section)
		}
	}
	return cmp.Or(err, writeTimes(w, number, b.times))
}
