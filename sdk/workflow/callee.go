package workflow

import (
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// A new job of a callee's name lacks its stored responses, so a request that a repair repeats may go
// only to the job that could have run it. For each service that names a job, the run has a setting
// whose Value is the latest UID, and whose Time is the first step that no earlier job can have run.
const (
	calleeSetting = ":callee "
	earlierCallee = "earlier" // no job has this UID
)

func (r *Run) callee(service []byte) *abi.Record {
	name := calleeSetting + string(service)
	if i := slices.IndexFunc(r.Settings, func(s abi.Record) bool { return string(s.Name) == name }); i >= 0 {
		return &r.Settings[i]
	}
	return nil
}

// NoteCallee records the only job that may run the request of a step. Call it in [Host.Apply], and
// again before a request that no job has run goes to another one.
func (m *Machine) NoteCallee(run uint64, step uint32, service []byte, uid string) {
	r := &m.Run
	if uid == "" || run != r.IDOf(step) || !r.Edition.StrictOutcomes() {
		return
	}
	switch s := r.callee(service); {
	case s == nil:
		r.Settings = append(r.Settings, abi.Record{Kind: abi.RecordSetting, Name: append([]byte(calleeSetting), service...), Value: []byte(uid)})
	case step >= r.Steps && (string(s.Value) != uid || int64(step) < s.Time): // a reset reuses numbers
		s.Value, s.Time = []byte(uid), int64(step)
	case string(s.Value) != uid:
		s.Value, s.Time = []byte(uid), int64(r.Steps)+1
	}
	m.changed = true
}

// FixedCallee returns the UID of the only job that may run a step that repeats a discarded one, or nil.
func (r *Run) FixedCallee(step uint32) []byte {
	if d := r.ancestor(step); d != nil {
		return d.callee
	}
	return nil
}

// calleeOf returns the FixedCallee for a repetition of c.
func (r *Run) calleeOf(c *Command) []byte {
	switch fixed, s := r.FixedCallee(c.Step), r.callee(c.Name); {
	case fixed != nil || s == nil:
		return fixed
	case int64(c.Step) < s.Time:
		return []byte(earlierCallee)
	default:
		return s.Value
	}
}
