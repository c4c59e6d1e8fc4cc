package remote

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// stage validates the ops of a response, and keeps them for apply.
func (d *Dispatcher) stage(function uint16, ops []abi.Op) error {
	d.effects.Begin()
	for i := range ops {
		if err := d.effects.Stage(&d.Scope.Plan.Functions[function], &ops[i], nil); err != nil {
			return err
		}
	}
	return nil
}

// record calls handle for the outcome of a call of n messages that end with m, and records it if m is
// watched or has history. The record has all effects of the call, because its messages share one write.
func (d *Dispatcher) record(m *functions.Message, n int, handle func() error) error {
	d.effects.Fuel = 0
	d.last.Reset()
	d.last.Add(m, functions.Hash(m.Key))
	watched, history := d.effects.Capture.Wants(&d.last, d.Scope.Steady), d.effects.HistoryFor(m)
	c := d.completing
	if c != nil && c.readOnly {
		history = nil
	}
	return d.effects.Record(m, n, watched, history, func() error {
		if record := d.effects.Capture.Current; record != nil && c != nil {
			for _, line := range c.logs {
				record.Log(line.level, line.text)
			}
		}
		return handle()
	})
}

// apply carries out the staged ops and the state writes of the call for d.messages.
func (d *Dispatcher) apply(writes []statestore.Entry) error {
	a, last := d.effects, &d.last.Messages[0]
	d.Scope.Expose()
	d.Scope.Stats.Invocations.Add(uint64(len(d.messages)))
	d.Scope.Load.Called(&d.last, 0)
	d.Meter.CalledRemote(last.Target, len(d.messages))
	if record := a.Capture.Current; record != nil {
		for i := range d.messages {
			record.Covers(&d.messages[i])
		}
	}
	if status := a.Overturned(&d.last, &d.last.Groups[0], 1); status != 0 { // it has run alone
		return a.KeepRefused(last, status)
	}
	if mark := d.Chains().Inherited(last); mark.Stage != window.Unmarked {
		n, staged := len(d.messages)-1, a.Staged()
		for i := range staged { // one verdict covers the batch, because it has one write
			staged[i].Message = n
		}
		discards, err := a.Screen(last, n, mark, len(writes) > 0)
		if err != nil {
			return err
		}
		if discards {
			writes = nil
		}
	}
	a.Writes = append(a.Writes, writes...)
	if err := a.ApplyAll(d.messages); err != nil {
		return err
	}
	return a.Commit()
}

// reportRetry reports a failure after which m runs again.
func (d *Dispatcher) reportRetry(m *functions.Message, cause string) {
	d.effects.CountFailure(m, cause)
	d.effects.LogFailure(abi.LogWarn, m, "failed, will retry", cause)
	function, key := functions.UserAddress(d.Scope.Plan.Functions[m.Target].Name, m.Key)
	d.Output.LogFailure("remote call failed; retrying", "address", output.Truncate(function.String()+"/"+string(key)), "cause", output.Truncate(cause))
}

func (d *Dispatcher) deadLetter(m *functions.Message, cause string) error {
	if mustRead(m) {
		d.RespondToRead(m, d.effects.FailRead(m, cause))
		return nil
	}
	return d.record(m, 1, func() error { return d.effects.DeadLetter(m, cause) })
}
