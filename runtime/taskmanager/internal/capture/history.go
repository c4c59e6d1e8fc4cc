package capture

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// Ending says what has become of a message.
type Ending uint8

// A record that has none of these and no error is of a message that was put off.
const (
	Applied  Ending = iota + 1
	Rejected        // a request with a terminal failure
	Retried         // it has failed, and will run again
)

// forHistory is what a key's history needs beyond the timeline's record.
type forHistory struct {
	watched   bool // so the record needs the unchanged states too
	ending    Ending
	shortened bool
	values    []wire.StateChange // of a remote function, by name
	expires   int64              // the first expiry among those, or 0
}

// KeepForHistory prepares a new record for Entry.
func (r *Record) KeepForHistory(watched bool) { r.history = &forHistory{watched: watched} }

// End records what has become of the message. r may be nil.
func (r *Record) End(ending Ending) {
	if r != nil && r.history != nil {
		r.history.ending = ending
	}
}

// Ending returns the argument of the last End.
func (r *Record) Ending() Ending { return r.history.ending }

// Expires returns when the first recorded value of a remote function expires, in Unix milliseconds, or 0.
func (r *Record) Expires() int64 { return r.history.expires }

// Entry returns the finished record as an entry of history, or nil if the message was put off.
func (r *Record) Entry() *history.Entry {
	h, own := r.history, *r
	own.invocation.States = slices.DeleteFunc(slices.Concat(r.invocation.States, h.values), func(s wire.StateChange) bool {
		return !s.Changed || s.Type == functions.RemoteStateType
	})
	e := &history.Entry{Invocation: own.Invocation(), Outcome: history.Succeeded, Version: uint64(r.scope.Plan.Version)}
	e.Time, e.Shortened = time.UnixMilli(r.scope.Now), h.shortened && !e.Redacted
	if h.watched { // cutting the entry must not change the timeline
		e.Invocation = detached(e.Invocation)
	}
	if r.isResponse { // it may be a token
		e.Input = wire.Payload{Size: e.Input.Size}
	}
	for i := range e.Effects {
		switch effect := &e.Effects[i]; {
		case effect.Kind == "call":
			effect.Key, effect.Value = withoutQuery(effect.Key), nil
		case effect.Kind == "reply" && effect.Status/100 == 4:
			e.Outcome = history.Refused
		}
	}
	switch {
	case h.ending == Rejected:
		e.Outcome = history.Refused
	case e.Error != "":
		e.Outcome, e.Failures, e.FirstFailure = history.Failed, 1, e.Time
	case h.ending != Applied:
		return nil
	}
	return e
}

// detached copies the lists and payloads of in, other than the list of states.
func detached(in wire.Invocation) wire.Invocation {
	clone := func(payloads ...**wire.Payload) {
		for _, p := range payloads {
			if *p != nil {
				*p = new(**p)
			}
		}
	}
	in.Effects, in.Logs = slices.Clone(in.Effects), slices.Clone(in.Logs)
	for i := range in.States {
		clone(&in.States[i].Entry, &in.States[i].Before, &in.States[i].After)
	}
	for i := range in.Effects {
		clone(&in.Effects[i].Key, &in.Effects[i].Value)
	}
	return in
}

// withoutQuery removes the query from the method and path of a call.
func withoutQuery(p *wire.Payload) *wire.Payload {
	if p == nil {
		return nil
	}
	path, _, found := strings.Cut(p.Text+string(p.Bytes), "?")
	if !found {
		return p
	}
	return &wire.Payload{Text: strings.ToValidUTF8(path, "\uFFFD"), Size: len(path)}
}

// remoteChanges records the values that differ between two stored states of a remote function.
func (r *Record) remoteChanges(storedBefore, storedAfter []byte) {
	var before, after statefun.Values
	if before.Decode(storedBefore, r.scope.Cutoff()) != nil || after.Decode(storedAfter, r.scope.Cutoff()) != nil {
		return // the call fails
	}
	h, pairs := r.history, map[string]*[2]*statefun.Value{}
	var names []string
	for side, values := range []statefun.Values{before, after} {
		for i := range values {
			v := &values[i]
			if pairs[string(v.Name)] == nil {
				pairs[string(v.Name)], names = new([2]*statefun.Value), append(names, string(v.Name))
			}
			pairs[string(v.Name)][side] = v
		}
	}
	var section int
	for _, name := range names {
		old, next := pairs[name][0], pairs[name][1]
		if old != nil && next != nil && bytes.Equal(old.Bytes, next.Bytes) && bytes.Equal(old.Type, next.Type) {
			continue
		}
		last := cmp.Or(next, old)
		if last.Expires != 0 && (h.expires == 0 || last.Expires < h.expires) {
			h.expires = last.Expires
		}
		r.item(&section, func() {
			h.values = append(h.values, wire.StateChange{
				Name: r.text(last.Name), Type: r.text(last.Type), Before: r.remoteValue(old), After: r.remoteValue(next), Changed: true,
			})
		})
	}
}

// remoteValue returns a value as JSON.
func (r *Record) remoteValue(v *statefun.Value) *wire.Payload {
	if v == nil {
		return nil
	}
	text, err := json.Marshal(v.Readable())
	if err != nil {
		text = v.Bytes
	}
	return r.payload(text)
}
