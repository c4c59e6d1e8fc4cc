package taskmanager

import (
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/statestore"
)

// answerRead answers a linearizable read of values that it found in these places. When the open epoch has changed nothing of them they wait for no commit
// of their own.
func (t *task) answerRead(m *functions.Message, places []statestore.Entry, values []wire.Value) error {
	c := functions.Ext(m.Ext, functions.TagCorrelation)
	if len(c) != 8 {
		return nil // nobody waits
	}
	r := output.Reply{Correlation: binary.LittleEndian.Uint64(c), Answer: router.Answer{Status: statusOK}}
	if t.mayOvertake(m) {
		committed, number, err := t.committedValues(m)
		if err != nil {
			return err
		}
		if committed != nil {
			r.Answer.Body, r.Answer.Epoch = encodeState(committed), number
			t.output.ReplyNow(r)
			return nil
		}
	}
	r.Answer.Body = encodeState(values)
	if slices.ContainsFunc(places, func(e statestore.Entry) bool { return t.state.Changed(&e) }) && !planted.Is(planted.ReadBeforeCommit) {
		t.output.Reply(m, r.Answer)
	} else if number, held := t.past.hold(places, r); !held {
		r.Answer.Epoch = number
		t.output.ReplyNow(r)
	}
	return nil
}

// mayOvertake says that a read may come ahead of all that is not committed (decision 066). That is so when these are records, of which more wait in the
// ingress: nobody can tell that the task has not been a little further behind. The value of the read is the last checkpoint of which who asks may have
// heard, and the task may not have yet. With a fixed interval what is committed may be an hour old.
func (t *task) mayOvertake(read *functions.Message) bool {
	return len(read.Value) == 8 && t.scope.Plan.Job.Checkpoints.Interval == 0 && t.scope.Stats.Lag.Load() > pollRecords &&
		t.past.has(t.scope.Exposed, binary.LittleEndian.Uint64(read.Value))
}

// committedValues are those of an address in the last checkpoint, with its number; nil when they are not known.
func (t *task) committedValues(m *functions.Message) (values []wire.Value, number uint64, err error) {
	function := &t.scope.Plan.Functions[m.Target]
	entries := t.places(function, m.Key)
	known, err := t.state.ReadSealed(t.scope.Now, entries)
	if err != nil || !known {
		return nil, 0, err
	}
	if number, known = t.past.before(entries); !known {
		return nil, 0, nil
	}
	values = valuesOf(function, entries, t.scope.Now)
	for i := range values {
		// It may have expired behind a record that has found it, also by the time to live that a version before has given it.
		if !values[i].Present && (t.scope.Plan.Version > 1 || i < len(function.Lifetimes) && function.Lifetimes[i].Millis != 0) {
			return nil, 0, nil
		}
	}
	return values, number, nil
}
