// Package erase removes everything that some keys own from a checkpoint, or only some pending
// messages. See [Eraser] and [Drop].
package erase

import (
	"bytes"
	"context"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Match reports whether an address is erased. The function is zero for a dead letter without one.
type Match func(function functions.TypeName, key []byte) bool

// Keys matches keys of one function, or of all if it is zero.
func Keys(of functions.TypeName, keys []string) Match {
	set := make(map[string]bool, len(keys))
	for _, key := range keys {
		set[key] = true
	}
	return func(function functions.TypeName, key []byte) bool {
		function, key = functions.UserAddress(function, key)
		return set[string(key)] && (of == functions.TypeName{} || of == function)
	}
}

// Address is an address that a Match has accepted.
type Address struct {
	Function functions.TypeName
	Key      string
}

// Item is a kind of data of an address.
type Item struct {
	Address
	Kind string
}

// Counts has the number of removed items.
type Counts map[Item]int

// Add counts an item.
func (c Counts) Add(function functions.TypeName, key []byte, kind string) {
	c[Item{Address{function, string(key)}, kind}]++
}

// TopicLetter is a dead letter in Kafka. Its address is only used for Counts.
type TopicLetter struct {
	deadletter.Ref
	Address
}

// Eraser erases the same addresses from any checkpoints of one job.
//
// It adds a delta that deletes their entries, and copies the pending messages without theirs.
// Responses and runs leave a marker, so that a repeated request does not run again. A caller that
// waits for an address gets a failure. A purge also replaces each file that has their bytes.
//
// Files never change, so an Eraser searches and replaces each only once. After Prepare, the pause
// covers only newer files and the affected key groups, and restore points still share their files.
// It is not safe for concurrent use.
type Eraser struct {
	// HistoryUntil is when the last history entry of another address in the searched files expires,
	// in Unix ms.
	HistoryUntil int64

	match   Match
	letters []TopicLetter

	surveys  map[string]survey             // of bases and deltas
	segments map[string]bool               // true if the file has a message to an erased address
	purged   map[string]checkpoint.FileRef // replacements of bases and deltas
}

// New returns an Eraser that also marks the given dead letters in Kafka as deleted.
func New(match Match, letters []TopicLetter) *Eraser {
	return &Eraser{match: match, letters: letters, surveys: map[string]survey{}, segments: map[string]bool{}, purged: map[string]checkpoint.FileRef{}}
}

// repeating returns an Eraser for all erasures of a ledger.
func repeating(l *erased.Ledger) *Eraser {
	var letters []TopicLetter
	for _, e := range l.Erasures {
		for _, ref := range e.Letters {
			letters = append(letters, TopicLetter{Ref: ref})
		}
	}
	return New(l.Has, letters)
}

// pass is the work on one checkpoint.
type pass struct {
	*Eraser
	*rewrite.Edit
	source checkpoint.Storage // includes the inline files
	reader *stored.Reader
	purge  bool
	now    int64
	gone   *router.Answer                // for those who wait
	drops  func(*functions.Message) bool // if set, it selects queued messages instead of the Match

	counts  Counts
	writes  map[functions.KeyGroup]map[entryID]statestore.Entry
	notices []byte // messages to those who wait
	freed   freed
}

type entryID struct {
	state uint16
	key   string
}

func (x *Eraser) begin(e *rewrite.Edit, purge bool) *pass {
	return &pass{
		Eraser: x, Edit: e, source: e.Manifest.Over(e.Storage), reader: stored.NewReader(e.Dictionary, stored.Filter{}),
		purge: purge, gone: &held.Gone, now: time.Now().UnixMilli(), counts: Counts{}, writes: map[functions.KeyGroup]map[entryID]statestore.Entry{},
	}
}

// Apply erases the addresses from the checkpoint of an edit.
func (x *Eraser) Apply(ctx context.Context, e *rewrite.Edit, purge bool) (Counts, error) {
	p := x.begin(e, purge)
	err := p.eraseState(ctx)
	if err == nil {
		err = p.eraseMessages(ctx)
	}
	p.reportFreed()
	if err == nil && purge {
		err = p.purgeFiles(ctx)
	}
	if err == nil {
		err = p.addDelta(ctx)
	}
	return p.counts, err
}

func (p *pass) addDelta(ctx context.Context) error {
	if len(p.writes) == 0 {
		return nil
	}
	delta, err := p.Create(ctx, p.writeDelta)
	delta.Groups = groupSet(slices.Collect(maps.Keys(p.writes)))
	p.AddDelta(delta)
	return err
}

// Prepare searches the files of a checkpoint, and returns what Apply would remove. It writes nothing.
func (x *Eraser) Prepare(ctx context.Context, storage checkpoint.Storage, m checkpoint.Manifest, names *functions.Dictionary) (Counts, error) {
	return x.Apply(ctx, rewrite.Begin(&rewrite.Files{Storage: dryStorage{storage}}, &m, names, nil), false)
}

type dryStorage struct{ checkpoint.Storage }

func (dryStorage) Create(context.Context, string, func(io.Writer) error) error { return nil }

// Hide returns a copy of m whose keyed state lacks the addresses in a ledger. It adds a delta that
// exists only in memory, so readers need no code for it.
func Hide(ctx context.Context, storage checkpoint.Storage, m checkpoint.Manifest, names *functions.Dictionary, l *erased.Ledger) (*checkpoint.Manifest, error) {
	p := repeating(l).begin(rewrite.Begin(&rewrite.Files{Storage: storage}, &m, names, nil), false)
	var file bytes.Buffer
	w, delta := checkpoint.NewWriter(&file), checkpoint.FileRef{Name: "erased"}
	err := p.eraseState(ctx)
	if err == nil {
		err = p.writeDelta(w)
	}
	if err == nil {
		err = w.Close(&delta)
	}
	p.AddDelta(delta)
	m.KeepInline(m.Inline, map[string][]byte{delta.Name: file.Bytes()})
	return &m, err
}

// write adds an entry to the delta. A nil value deletes it.
func (p *pass) write(group functions.KeyGroup, id entryID, value []byte, expires int64) {
	if p.writes[group] == nil {
		p.writes[group] = map[entryID]statestore.Entry{}
	}
	p.writes[group][id] = statestore.Entry{State: id.state, Key: []byte(id.key), Value: value, Present: value != nil, Expires: expires}
}

func (p *pass) writeDelta(w *checkpoint.Writer) error {
	for _, group := range slices.Sorted(maps.Keys(p.writes)) {
		block := statestore.NewBlockWriter(group, nil)
		for _, e := range p.writes[group] {
			block.Add(&e)
		}
		if err := w.Section(checkpoint.KindDelta, 0, group, "", block.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

func groupSet(groups []functions.KeyGroup) checkpoint.GroupSet {
	var sets []checkpoint.GroupSet
	for _, group := range groups {
		sets = append(sets, checkpoint.GroupRange(int(group), int(group)+1))
	}
	return checkpoint.UnionOf(sets...)
}
