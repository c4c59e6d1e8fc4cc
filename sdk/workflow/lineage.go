package workflow

import (
	"bytes"
	"cmp"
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
	check      planCheck
	cut        bool // the last journal entry ends with recordCut
	sparing    bool // Machine.sparing at that point
}

type origin struct {
	run  uint64
	step uint32
	// command is the Command.Hash of that step, if the operator has let a different one replace it.
	command  uint64
	position uint64 // see Tallies
}

// discardedStep is a request or a child that the run may make again.
type discardedStep struct {
	origin           // zero if the repetition gets a new key
	hash      uint64 // see Command.Hash
	heir      uint32 // the step that has repeated it, or 0
	unsettled bool   // the receiver may still be working on it
	ownKey    []byte // replaces the key of origin; see clientKeys
	text      []byte // describes the step for planCheck, or is nil
	callee    []byte // see Run.FixedCallee
}

// isOutstanding reports whether the step keeps its key, and was not made again.
func (d discardedStep) isOutstanding() bool { return d.heir == 0 && d.step != 0 }

func (d *discardedStep) hasKeyOf(c *Command) bool {
	return d.ownKey != nil && bytes.Equal(d.ownKey, c.ownKey())
}

// mayInherit reports whether c would be sent with the key of d. Before edition 3, Weir can replace a key.
func (r *Run) mayInherit(d *discardedStep, c *Command) bool {
	return !r.Edition.ChecksRepairs() || bytes.Equal(d.ownKey, c.ownKey())
}

func (l *lineage) fields(c *codec) {
	hasKeys := len(l.clientKeys.spent)+len(l.clientKeys.choices) > 0 ||
		slices.ContainsFunc(l.discarded, func(d discardedStep) bool { return d.ownKey != nil })
	c.flags(&l.cut, &l.sparing, &hasKeys, &l.check.active)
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

// needsEdition3Format reports whether edition3Fields has anything to store.
func (l *lineage) needsEdition3Format() bool {
	return len(l.check.choices) > 0 || slices.ContainsFunc(l.discarded, func(d discardedStep) bool { return d.command != 0 || d.text != nil })
}

func (l *lineage) edition3Fields(c *codec) {
	for i := range l.discarded {
		number(c, &l.discarded[i].command)
		c.bytes(&l.discarded[i].text)
		c.bytes(&l.discarded[i].callee)
	}
	for i := range list(c, &l.check.paused) {
		number(c, &l.check.paused[i].step)
		number(c, &l.check.paused[i].key)
	}
	for i := range list(c, &l.check.choices) {
		number(c, &l.check.choices[i].step)
		number(c, &l.check.choices[i].planned)
	}
}

// forNextGeneration returns what outlasts a continue-as-new: the check, with the steps that it expects.
func (l *lineage) forNextGeneration() lineage {
	if !l.check.active {
		return lineage{}
	}
	discarded := slices.DeleteFunc(l.discarded, func(d discardedStep) bool { return d.heir != 0 })
	return lineage{discarded: discarded, retrace: retrace{until: l.retrace.until}, check: planCheck{active: true}}
}

// inherit applies the run's resets to a new call or request.
func (r *Run) inherit(c *abi.Record, recorded *Command) {
	if !isFetch(c) || r.Edition.KeepsOwnKeys() {
		r.pair(recorded)
	} else if key := r.inheritFetch(recorded); key != nil {
		recorded.keyReplaced = recorded.ownKey() != nil && !bytes.Equal(recorded.ownKey(), prefix(key, keyPreviewBytes))
		c.Ext = withKey(c.Ext, key)
		recorded.Ext = requestNotes(c)
	}
}

// pair pairs a step with the oldest identical discarded step that has no heir, and returns that or
// nil. A retry has the key of its first attempt instead.
func (r *Run) pair(c *Command) *discardedStep {
	l := &r.lineage
	r.applyChoice(c)
	if firstAttempt(&c.Record) != c.Step && c.ownKey() == nil {
		return nil
	}
	for i := range l.discarded {
		if d := &l.discarded[i]; d.hash == c.Hash && d.heir == 0 && r.mayInherit(d, c) {
			d.heir = c.Step
			return d
		}
	}
	return nil
}

// release undoes pair for the steps after last, whose turn was not committed.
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

func (r *Run) originOf(step uint32, position uint64) origin {
	if d := r.ancestor(step); d != nil {
		return d.origin
	}
	return origin{run: r.IDOf(step), step: step, position: position}
}

// Rejoins reports whether a step repeats a discarded child, or a request that had no response.
func (r *Run) Rejoins(step uint32) bool {
	d := r.ancestor(step)
	return d != nil && d.unsettled
}

// Replaces reports whether the operator has let a step take the place of a different one.
func (r *Run) Replaces(step uint32) bool { return r.originOf(step, 0).command != 0 }

// RequestKey returns the Idempotency-Key for a request that the run is making. See [Config.DerivedKeys].
// For a call or a send, it returns an ID that is just as stable. Call it in [Host.Apply].
func (r *Run) RequestKey(c *abi.Record) string {
	return r.originOf(firstAttempt(c), r.position).key(hash(c))
}

// key must not change, because services store it. It covers the request, because two jobs from one
// savepoint can make different requests at one step.
func (o origin) key(request uint64) string {
	le := binary.LittleEndian
	run, step := o.placed()
	sum := sha256.Sum256(le.AppendUint64(le.AppendUint32(le.AppendUint64(make([]byte, 0, 20), run), step), cmp.Or(o.command, request)))
	return base32.StdEncoding.EncodeToString(sum[:20])[:26]
}

// Rejoin attaches a parent that repeats its call after a reset. It never starts a run, which would
// repeat the child's effects. isFormer recognizes the parent's earlier return address.
func (m *Machine) Rejoin(value, caller []byte, isFormer func([]byte) bool) error {
	if m.Run.input != hash(&abi.Record{Value: value}) {
		return ErrReplaced
	}
	return m.RejoinChanged(caller, isFormer)
}

// RejoinChanged is Rejoin for a call with another input; see [Run.Replaces].
func (m *Machine) RejoinChanged(caller []byte, isFormer func([]byte) bool) error {
	r := &m.Run
	switch {
	case r.Status == NotStarted:
		return ErrReplaced
	case r.Status.Finished() || r.hasParent && !isFormer(r.callers[0]):
		return m.Attach(caller)
	case r.hasParent:
		r.callers = r.callers[1:]
	}
	r.callers, r.hasParent, m.changed = slices.Insert(r.callers, 0, bytes.Clone(caller)), true, true
	return nil
}
