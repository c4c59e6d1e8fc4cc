package workflows

import (
	"maps"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

const (
	// maxCalling leaves room for one poll in the SDKs' caches of about 1,000 runs.
	maxCalling = 256
	// maxTracked bounds the memory of an admission.
	maxTracked = 16 * maxCalling
	// admissionMillis is the longest pause of input, and the age at which a call counts as held.
	admissionMillis = 1000
)

// admission tracks the runs that wait for a function's reply. They advance in turns, so if a backlog
// starts more of them than the guest can cache, they evict each other; see replayGate.
type admission struct {
	calling map[uint64]int64 // by key hash: the Scope.Steady of the run's last input
	swept   int64
}

func isCall(p workflow.Pending) bool { return p.Kind == abi.RecordCall && !p.Child }

func isCalling(head *workflow.Run) bool {
	return head.Status == workflow.Running && slices.ContainsFunc(head.Open, isCall)
}

func (a *admission) note(r *run, now int64) {
	if !isCalling(&r.machine.Run) {
		delete(a.calling, r.hash)
	} else if len(a.calling) < maxTracked {
		a.calling[r.hash] = now
	}
}

// Crowded reports whether ingresses should wait while the task has queued messages. It returns false
// at least once per second, so that runs that never end cannot starve them.
func (d *Driver) Crowded() bool {
	a, now := &d.admission, d.Scope.Steady
	if now-a.swept < admissionMillis {
		return len(a.calling) >= maxCalling
	}
	a.swept = now
	maps.DeleteFunc(a.calling, func(_ uint64, at int64) bool { return now-at >= admissionMillis })
	return false
}
