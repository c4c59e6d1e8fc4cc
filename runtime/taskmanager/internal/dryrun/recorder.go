// Package dryrun replaces the outside effects of a shadow's tasks. Recorder keeps digests of them in
// keyed state, and Egress stands in for Kafka.
package dryrun

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// maxKeptRunes limits how much of a key's last effect is kept for display. All of it is compared.
const maxKeptRunes = 4096

// Recorder collects the effects of one task. It belongs to the task's goroutine.
type Recorder struct {
	scope   *scope.Scope
	state   statestore.Backend
	ids     map[source]uint16
	pending map[address]shadow.Digest // since the last Flush
	scratch []byte
}

type source struct {
	function string
	kind     shadow.Kind
}

type address struct {
	state uint16
	key   string
}

// NewRecorder returns a Recorder for a dictionary that extends shadow.WithDigests.
func NewRecorder(s *scope.Scope, state statestore.Backend, dictionary *functions.Dictionary) *Recorder {
	r := &Recorder{scope: s, state: state, ids: map[source]uint16{}, pending: map[address]shadow.Digest{}}
	for id, name := range dictionary.States {
		if kind, ok := shadow.KindOf(name.State); ok {
			r.ids[source{name.Function.String(), kind}] = uint16(id)
		}
	}
	return r
}

// Emit records an egress record that m caused.
func (r *Recorder) Emit(m *functions.Message, record *router.EgressRecord) {
	var nulls [2]byte // a missing key or value differs from an empty one
	if record.Key == nil {
		nulls[0] = 1
	}
	if record.Value == nil {
		nulls[1] = 1
	}
	sum := r.hash(record.Ext, record.Topic, record.Key, record.Value, nulls[:], functions.Ext(record.Ext, functions.TagTimestamp))
	r.add(r.sourceOf(m, shadow.Output), m.Key, sum, fmt.Sprintf("%s %.64s=%.*s", record.Topic, record.Key, maxKeptRunes, record.Value))
}

// Call records a service call that m caused. The call gets no result.
func (r *Recorder) Call(m *functions.Message, op *abi.Op) {
	sum := r.hash(op.Ext, op.Target, op.Type, op.Key, op.Value)
	r.add(r.sourceOf(m, shadow.Calls), m.Key, sum, fmt.Sprintf("%s %s %.64s %.*s", op.Target, op.Type, op.Key, maxKeptRunes, op.Value))
}

// DeadLetter records a failed message, or an invalid record if function is empty. The cause is not
// compared, because it may name lines of code.
func (r *Recorder) DeadLetter(function string, key, value []byte, cause string) {
	r.add(source{cmp.Or(function, shadow.Ingress.String()), shadow.DeadLetters}, key, r.hash(nil, value), cause)
}

func (r *Recorder) sourceOf(m *functions.Message, kind shadow.Kind) source {
	return source{string(r.scope.Plan.Functions[m.Target].NameBytes), kind}
}

// hash covers the fields, and the headers among ext in any order. It skips the trace context, which
// differs in every run.
func (r *Recorder) hash(ext []byte, fields ...[]byte) uint64 {
	var headers uint64
	for tag, header := range functions.Exts(ext) {
		if name, _, ok := functions.SplitHeader(header); tag == functions.TagHeader && ok && string(name) != "traceparent" {
			headers += functions.Hash(header)
		}
	}
	r.scratch = binary.LittleEndian.AppendUint64(r.scratch[:0], headers)
	for _, field := range fields {
		r.scratch = binary.LittleEndian.AppendUint64(r.scratch, functions.Hash(field))
	}
	return functions.Hash(r.scratch)
}

func (r *Recorder) add(from source, key []byte, sum uint64, text string) {
	id, ok := r.ids[from]
	if !ok { // a restored message for a remote function that the job no longer has
		id = r.ids[source{shadow.Ingress.String(), from.kind}]
	}
	at := address{id, cmp.Or(string(key[:min(len(key), statestore.MaxKeyBytes)]), functions.KeylessAddress)}
	digest := r.pending[at]
	digest.Add(shadow.Digest{Count: 1, Sum: sum, Last: text})
	r.pending[at] = digest
}

// Flush adds the recorded effects to the state. Call it at the end of each turn, so that they commit
// with their causes. r may be nil.
func (r *Recorder) Flush() error {
	if r == nil || len(r.pending) == 0 {
		return nil
	}
	entries := make([]statestore.Entry, 0, len(r.pending))
	for at := range r.pending {
		key := []byte(at.key)
		entries = append(entries, statestore.Entry{Group: r.groupOf(key), State: at.state, Hash: functions.Hash(key), Key: key})
	}
	if err := r.state.Read(r.scope.Now, entries); err != nil {
		return err
	}
	for i := range entries {
		e := &entries[i]
		digest := shadow.DecodeDigest(e.Value)
		digest.Add(r.pending[address{e.State, string(e.Key)}])
		e.Value, e.Present = digest.Encode(), true
	}
	clear(r.pending)
	r.scope.Changed()
	return r.state.Write(entries)
}

// groupOf returns a key group of this task. Steps and ingresses handle keys that other tasks own.
// Both forks have the same parallelism, so they choose the same group.
func (r *Recorder) groupOf(key []byte) functions.KeyGroup {
	group := int(r.scope.GroupOf(key))
	if from, to := r.scope.Range(); group < from || group >= to {
		group = from + group%(to-from)
	}
	return functions.KeyGroup(group)
}
