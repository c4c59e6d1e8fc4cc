package workflow

import (
	"bytes"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// lineage is what a run remembers of its resets. It is empty for any other run.
//
// A reset gives the run a new ID, so that late results of discarded steps are ignored. The steps that it
// keeps retain their IDs. A request's Idempotency-Key and a child's generated key derive from the
// step's ID and number, so a step inherits them by taking the origin of an identical discarded step.
type lineage struct {
	kept       []origin // the last step of each earlier ID, in order
	discarded  []discardedStep
	retrace    retrace
	clientKeys clientKeys
	cut        bool // the last journal entry ends with recordCut
	sparing    bool // Machine.sparing at that point
}

type origin struct {
	run  uint64
	step uint32
}

// discardedStep is a request or a child that the run may make again.
type discardedStep struct {
	origin           // zero if the repetition gets a new key
	hash      uint64 // see Command.Hash
	heir      uint32 // the step that has repeated it, or 0
	unsettled bool   // the receiver may still be working on it
	ownKey    []byte // replaces the key of origin; see clientKeys
}

func (l *lineage) fields(c *codec) {
	hasKeys := len(l.clientKeys.spent)+len(l.clientKeys.choices) > 0 ||
		slices.ContainsFunc(l.discarded, func(d discardedStep) bool { return d.ownKey != nil })
	c.flags(&l.cut, &l.sparing, &hasKeys)
	if hasKeys {
		l.clientKeys.fields(c)
	}
	for i := range list(c, &l.kept) {
		c.fixed(&l.kept[i].run)
		number(c, &l.kept[i].step)
	}
	for i := range list(c, &l.discarded) {
		d := &l.discarded[i]
		c.fixed(&d.run)
		c.fixed(&d.hash)
		number(c, &d.step)
		number(c, &d.heir)
		c.flags(&d.unsettled)
		if hasKeys {
			c.bytes(&d.ownKey)
		}
	}
}

// inherit applies the run's resets to a new call or request.
func (r *Run) inherit(c *abi.Record, recorded *Command) {
	if !isFetch(c) || r.Edition.KeepsOwnKeys() {
		r.lineage.inherit(recorded)
	} else if key := r.inheritFetch(recorded); key != nil {
		recorded.keyReplaced = recorded.ownKey() != nil && !bytes.Equal(recorded.ownKey(), prefix(key, keyPreviewBytes))
		c.Ext = withKey(c.Ext, key)
		recorded.Ext = requestNotes(c)
	}
}

// inherit pairs a step with the oldest identical discarded step that has no heir, and returns that or
// nil. A retry has the key of its first attempt instead.
func (l *lineage) inherit(c *Command) *discardedStep {
	if firstAttempt(&c.Record) != c.Step && c.ownKey() == nil {
		return nil
	}
	for i := range l.discarded {
		if d := &l.discarded[i]; d.hash == c.Hash && d.heir == 0 {
			d.heir = c.Step
			return d
		}
	}
	return nil
}

// release undoes inherit for the steps after last, whose turn was not committed.
func (l *lineage) release(last uint32) {
	l.clientKeys.release(last)
	for i := range l.discarded {
		if l.discarded[i].heir > last {
			l.discarded[i].heir = 0
		}
	}
}

// IDOf returns the ID that the run had when it made a step. The step's result carries that ID.
func (r *Run) IDOf(step uint32) uint64 {
	for _, last := range r.lineage.kept {
		if step != 0 && step <= last.step {
			return last.run
		}
	}
	return r.ID
}

func (r *Run) ancestor(step uint32) *discardedStep {
	for i := range r.lineage.discarded {
		if d := &r.lineage.discarded[i]; d.heir == step && d.step != 0 {
			return d
		}
	}
	return nil
}

func (r *Run) originOf(step uint32) origin {
	if d := r.ancestor(step); d != nil {
		return d.origin
	}
	return origin{r.IDOf(step), step}
}

// Rejoins reports whether a step repeats a discarded child, or a request that had no response.
func (r *Run) Rejoins(step uint32) bool {
	d := r.ancestor(step)
	return d != nil && d.unsettled
}

// RequestKey returns the Idempotency-Key for a request that the run is making. See [Config.DerivedKeys].
func (r *Run) RequestKey(c *abi.Record) string { return r.originOf(firstAttempt(c)).key(hash(c)) }

// key must not change, because services store it. It covers the request, because two jobs from one
// savepoint can make different requests at one step.
func (o origin) key(request uint64) string {
	le := binary.LittleEndian
	sum := sha256.Sum256(le.AppendUint64(le.AppendUint32(le.AppendUint64(make([]byte, 0, 20), o.run), o.step), request))
	return base32.StdEncoding.EncodeToString(sum[:20])[:26]
}

// Rejoin attaches a parent that repeats its call after a reset. It never starts a run, which would
// repeat the child's effects. isFormer recognizes the parent's earlier return address.
func (m *Machine) Rejoin(value, caller []byte, isFormer func([]byte) bool) error {
	r := &m.Run
	switch {
	case r.Status == NotStarted || r.input != hash(&abi.Record{Value: value}):
		return ErrReplaced
	case r.Status.Finished() || r.hasParent && !isFormer(r.callers[0]):
		return m.Attach(caller)
	case r.hasParent:
		r.callers = r.callers[1:]
	}
	r.callers, r.hasParent, m.changed = slices.Insert(r.callers, 0, bytes.Clone(caller)), true, true
	return nil
}
