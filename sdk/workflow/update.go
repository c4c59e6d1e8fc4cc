package workflow

import (
	"bytes"
	"math"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Update queues an update, and returns the number with which the [Answerer] gets its result. It counts
// as a signal for the limits of [Machine.SignalWithin].
func (m *Machine) Update(name string, value, ext []byte, maxCount, maxBytes int) (update int64, err error) {
	switch r := &m.Run; {
	case r.Status == NotStarted:
		return 0, ErrNotFound
	case !r.Ordered && !r.Status.Finished():
		return 0, ErrNoHandler
	}
	return m.keep(abi.UpdatePrefix+name, value, ext, maxCount, maxBytes)
}

func isUpdate(q Queued) bool { return bytes.HasPrefix(q.Signal, []byte(abi.UpdatePrefix)) }

func failure(status uint16, text string) *abi.Record {
	return &abi.Record{Kind: abi.RecordAnswer, Flags: abi.FlagFailed, Status: status, Aux: []byte(text)}
}

// resultOf corrects the status of a guest's answer, and limits its text.
func resultOf(answer *abi.Record) *abi.Record {
	if answer.Flags&abi.FlagFailed == 0 {
		return &abi.Record{Kind: abi.RecordAnswer, Status: 200, Value: answer.Value, Ext: answer.Ext}
	}
	result := failure(answer.Status, string(prefix(answer.Aux, maxCauseBytes)))
	if result.Status == abi.StatusCancelled {
		result.Status = 409
	} else if result.Status < 400 || result.Status > 599 {
		result.Status = 500
	}
	return result
}

func (m *Machine) answer(update int64, result *abi.Record) {
	if host, ok := m.Host.(Answerer); ok {
		host.Answer(update, result)
	}
}

func (m *Machine) completeUpdate(answer *abi.Record) {
	r := &m.Run
	if i := slices.Index(r.updates, answer.Time); i >= 0 {
		r.updates = slices.Delete(r.updates, i, i+1)
		m.answer(answer.Time, resultOf(answer))
	}
}

// abandonUpdates fails the updates that the code is handling.
func (m *Machine) abandonUpdates() {
	for _, update := range m.Run.updates {
		m.answer(update, failure(409, "the run ended while it handled this update, which may have taken effect in part"))
	}
	m.Run.updates = nil
}

// refuseUnhandledUpdates fails the updates of an idle run. Those of a run that is about to end wait,
// because it may continue as new, and so do those that a retrace holds.
func (m *Machine) refuseUnhandledUpdates() {
	if !m.Run.closing && m.Run.awaitedPlace() == math.MaxInt64 {
		m.refuseUpdates(404, "the run has no handler for this update; check its name, and register it before the first wait")
	}
}

// refuseUpdates fails the updates in the inbox.
func (m *Machine) refuseUpdates(status uint16, text string) {
	if !slices.ContainsFunc(m.Run.Inbox, isUpdate) {
		return
	}
	for _, q := range m.Run.Inbox {
		if isUpdate(q) {
			m.answer(q.arrival, failure(status, text))
		}
	}
	m.discard(isUpdate)
}
