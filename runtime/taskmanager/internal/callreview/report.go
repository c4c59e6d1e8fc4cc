package callreview

import (
	"cmp"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/statestore"
)

// Report tracks the calls from before a restore that the replay has not made, and the decisions
// about held calls. A name is the key of a call in the state.
//
// When the replay passes such a call in the input log, it becomes an entry in the state of its caller.
// The identical call removes the entry, even if a timer or a decision causes it long after the replay.
// The remaining entries are part of the restore's report.
type Report struct {
	Scope *scope.Scope
	State statestore.Backend

	sent  map[uint64]inputlog.Sent // nil unless a replay holds calls; tasks share it
	made  map[uint64]bool          // those of sent that this attempt has made
	ended []unmade                 // wait for Save
}

type unmade struct {
	name string
	call *sentcall.Call
}

// CompareWith starts a replay that holds calls, before the task runs. With nil, it ends one.
func (p *Report) CompareWith(sent map[uint64]inputlog.Sent) {
	p.sent, p.made = sent, map[uint64]bool{}
}

// Compares reports whether a replay holds calls.
func (p *Report) Compares() bool { return p.sent != nil }

// open reports whether the job has a report that can list calls.
func (p *Report) open() bool {
	return p.Scope.Report.Open || p.Scope.Report.Expires > p.Scope.Now
}

// record is an entry of the report in the state of a caller.
type record[T sentcall.Record] struct {
	entry statestore.Entry
	value T // zero unless entry.Present
}

func readRecord[T sentcall.Record](p *Report, state, function uint16, owner, item []byte) (r record[T], err error) {
	key := stored.Key(function, owner, item)
	entries := []statestore.Entry{{Group: p.Scope.GroupOf(owner), State: state, Hash: functions.Hash(key), Key: key}}
	r.entry = entries[0]
	if err := p.State.Read(p.Scope.Now, entries); err != nil || !entries[0].Present {
		return r, err
	}
	r.entry.Present = true
	if r.value, err = sentcall.Parse[T](entries[0].Value); err != nil {
		err = fmt.Errorf("decode an entry of the restore report in key group %d: %w", r.entry.Group, err)
	}
	return r, err
}

// write stores a value, or deletes the entry if it is nil.
func (r *record[T]) write(p *Report, value *T) error {
	e := r.entry
	e.Present = value != nil
	if value != nil {
		e.Value, e.Expires = sentcall.Encode(value), p.Scope.Report.Expires
	}
	return p.State.Write([]statestore.Entry{e})
}

// Pass takes an inputlog.Call or an inputlog.Result of the replay, whose call is not pending.
func (p *Report) Pass(e *inputlog.Entry) error {
	name := e.Message.Value
	hash := functions.Hash(name)
	sent := p.sent[hash]
	if sent.Place != e.Time() || sent.Unsent || p.made[hash] {
		return nil
	}
	c, err := e.SentCall()
	if err != nil {
		return fmt.Errorf("decode a call in the kept input: %w", err)
	}
	c.History, p.made[hash] = sent.History, true // its Result may have the same place
	return p.addUnmade(name, c)
}

// addUnmade reports a call, in addition to what the restore point knows about it.
func (p *Report) addUnmade(name []byte, c sentcall.Call) error {
	function, owner, token, _ := delayed.SplitKey(name)
	r, err := readRecord[sentcall.Call](p, sentcall.State, function, owner, token)
	if err != nil {
		return err
	}
	if r.entry.Present {
		r.value.History = r.value.History.With(c.History...)
		return r.write(p, &r.value)
	}
	_, err = p.countRequest(function, owner, &c, 1)
	return cmp.Or(err, r.write(p, &c), p.UpdateRun(function, owner, c.Cause, func(run *sentcall.Run) { run.Unmade++ }))
}

// countRequest changes the number of an address's unmade calls with the request of c, and returns the
// earlier number.
func (p *Report) countRequest(function uint16, owner []byte, c *sentcall.Call, change int) (int, error) {
	r, err := readRecord[sentcall.Run](p, sentcall.RunState, function, owner, append([]byte(sentcall.RequestItem), c.Request()...))
	switch count := r.value.Unmade + change; {
	case err != nil || count < 0:
	case count == 0:
		err = r.write(p, nil)
	default:
		err = r.write(p, &sentcall.Run{Unmade: count})
	}
	return r.value.Unmade, err
}

// Lists reports whether a call is among the unmade ones, or has the request of one. A periodic timer
// can make the same payment with another idempotency key. Each unmade call stands for one such call.
func (p *Report) Lists(name []byte, c *sentcall.Call) (bool, error) {
	function, owner, token, _ := delayed.SplitKey(name)
	r, err := readRecord[sentcall.Call](p, sentcall.State, function, owner, token)
	if err != nil || r.entry.Present || !rules.AcknowledgementGuardsCalls.In(p.Scope.Plan.Job) {
		return r.entry.Present, err
	}
	count, err := p.countRequest(function, owner, c, -1)
	return count > 0, err
}

// Take adds to a history what the state and the input log know about a call, and marks it
// as made.
func (p *Report) Take(name []byte, history sentcall.History) (sentcall.History, error) {
	function, owner, token, _ := delayed.SplitKey(name)
	r, err := readRecord[sentcall.Call](p, sentcall.State, function, owner, token)
	if err == nil && r.entry.Present {
		_, err = p.countRequest(function, owner, &r.value, -1)
		err = cmp.Or(err, r.write(p, nil), p.UpdateRun(function, owner, r.value.Cause, func(run *sentcall.Run) { run.Unmade = max(run.Unmade-1, 0) }))
	}
	hash := functions.Hash(name)
	sent, logged := p.sent[hash]
	if logged {
		p.made[hash] = true
	}
	return history.With(r.value.History...).With(sent.History...), err
}

// Unmake reports the earlier effect of a call that now ends without a success, because the state does
// not show it. earlier is nil if it had none.
func (p *Report) Unmake(name string, earlier *sentcall.Call) {
	if earlier != nil && p.open() {
		p.ended = append(p.ended, unmade{name, earlier})
	}
}

// Save writes what Unmake has reported.
func (p *Report) Save() error {
	for _, u := range p.ended {
		if err := p.addUnmade([]byte(u.name), *u.call); err != nil {
			return err
		}
	}
	p.ended = nil
	return nil
}

// AddDecision reports a decision about the call of an address with an idempotency key.
func (p *Report) AddDecision(function uint16, key, token []byte, decision sentcall.Decided) error {
	if !p.open() {
		return nil
	}
	r, err := readRecord[sentcall.Decided](p, sentcall.DecidedState, function, key, token)
	if err != nil {
		return err
	}
	return r.write(p, &decision)
}

// UpdateRun changes the sentcall.Run with a cause. It does nothing unless the function is a workflow.
func (p *Report) UpdateRun(function uint16, key, cause []byte, change func(*sentcall.Run)) error {
	if len(cause) == 0 || p.Scope.Plan.Functions[function].Workflow == nil || !p.open() {
		return nil
	}
	r, err := readRecord[sentcall.Run](p, sentcall.RunState, function, key, cause)
	before := r.value
	change(&r.value)
	switch {
	case err != nil || r.value == before:
		return err
	case r.value == sentcall.Run{}:
		return r.write(p, nil)
	}
	return r.write(p, &r.value)
}

// ReadPause returns the sentcall.Pause of a key. Only a workflow can have one.
func (p *Report) ReadPause(function uint16, key []byte) (_ sentcall.Pause, found bool, _ error) {
	all := p.Scope.Plan.Functions
	if !p.open() || int(function) >= len(all) || all[function].Workflow == nil {
		return sentcall.Pause{}, false, nil
	}
	r, err := readRecord[sentcall.Pause](p, sentcall.RunState, function, key, []byte(sentcall.PauseItem))
	return r.value, r.entry.Present, err
}

// WritePause stores the sentcall.Pause of a key, or deletes it if that is nil.
func (p *Report) WritePause(function uint16, key []byte, value *sentcall.Pause) error {
	r, err := readRecord[sentcall.Pause](p, sentcall.RunState, function, key, []byte(sentcall.PauseItem))
	if err != nil || !r.entry.Present && (value == nil || !p.open()) {
		return err
	}
	return r.write(p, value)
}

// ReadMark reports whether WriteMark has marked an address as paused by the call of another key.
func (p *Report) ReadMark(function uint16, key []byte) (bool, error) {
	if !p.open() {
		return false, nil
	}
	r, err := readRecord[sentcall.Pause](p, sentcall.RunState, function, key, []byte(sentcall.MarkItem))
	return r.entry.Present, err
}

// WriteMark sets or deletes that mark.
func (p *Report) WriteMark(function uint16, key []byte, marked bool) error {
	r, err := readRecord[sentcall.Pause](p, sentcall.RunState, function, key, []byte(sentcall.MarkItem))
	switch {
	case err != nil || r.entry.Present == marked || !p.open():
		return err
	case marked:
		return r.write(p, &sentcall.Pause{})
	}
	return r.write(p, nil)
}

func (p *Report) readMissed(name, cause []byte) (record[sentcall.Firing], error) {
	function, owner, _, _ := delayed.SplitKey(name)
	return readRecord[sentcall.Firing](p, sentcall.RunState, function, owner, append([]byte(sentcall.MissedItem), cause...))
}

// NoteMissed stores that a replay has passed the firing of a timer before it has set that timer.
func (p *Report) NoteMissed(firing *inputlog.Entry, newest uint32) error {
	for _, id := range firing.Identities() {
		r, err := p.readMissed(firing.Message.Value, id.Cause)
		if err == nil && p.Scope.Report.Open && (!r.entry.Present || r.value.Delay != id.Delay) { // a replay tries each firing twice
			err = r.write(p, &sentcall.Firing{Delay: id.Delay, Newest: newest})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Missed returns what NoteMissed has stored about a timer.
func (p *Report) Missed(name []byte, timer *delayed.Entry) (_ sentcall.Firing, found bool, _ error) {
	if !p.Scope.Report.Exists(p.Scope.Now) || inputlog.IsNew(timer, p.Scope.Report.Time) {
		return sentcall.Firing{}, false, nil
	}
	for _, cause := range inputlog.Causes(timer) {
		if r, err := p.readMissed(name, cause); err != nil || r.entry.Present && inputlog.RepeatsDelay(timer, r.value.Delay) {
			return r.value, err == nil, err
		}
	}
	return sentcall.Firing{}, false, nil
}

// EraOfRun returns the Era of a run's effects, if its inputs have the given one. A run remembers a drop
// or a held call whichever input wakes it, and may still be on its way to a call that it has made before.
func (p *Report) EraOfRun(function uint16, key []byte, run uint64, era identity.Era) (identity.Era, error) {
	if !p.Scope.Report.HoldsCalls && p.Scope.Report.Expires == 0 {
		return era, nil
	}
	err := p.UpdateRun(function, key, sentcall.RunCause(run), func(r *sentcall.Run) {
		if r.Dropped || era == identity.Dropped {
			r.Dropped, era = true, identity.Dropped
		} else if (r.Held || r.Unmade > 0) && era.Waited() == 0 {
			era = ""
		}
	})
	return era, err
}

// EraAfterBackup returns the Era of the effects of a key's run, if its inputs have the given one. New
// input can wake a run from the backup, or one that has had replayed input, on its way to a call that
// the original has made. So only a run that new input has started passes its Era on. The mark belongs
// to the key, because a run that continues as new changes its ID.
func (p *Report) EraAfterBackup(function uint16, key []byte, started int64, starts bool, era identity.Era) (identity.Era, error) {
	s := p.Scope
	if s.Report.OriginalGone == 0 || !s.Report.Holds(s.Now) {
		return era, nil
	}
	isNew := era == s.Era
	err := p.UpdateRun(function, key, sentcall.RunCause(0), func(r *sentcall.Run) {
		r.Replayed = !isNew || !starts && (r.Replayed || started < s.Report.OriginalGone)
		if isNew && r.Replayed {
			era = ""
		}
	})
	return era, err
}
