// Package callreview decides which service calls wait for an operator after a restore, and keeps the
// entries about calls in the restore's report. Package outbound holds and sends the calls.
package callreview

import (
	"bytes"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
)

// Attempt is a call that may repeat one from before a restore, at the time of its next request.
type Attempt struct {
	sentcall.Review
	AfterDrop  bool               // the result of a dropped call has caused it
	Unrecorded bool               // the restore is that of a backup, so Earlier lacks the calls since then
	Service    *functions.Service // nil if the job no longer declares it
	Digest     []byte             // of the request; it ends with the UID of a called job, once that is known
	Now        int64              // Unix ms
}

// ReasonToHold returns "" if the request may be sent. Without an operator's decision, it must be
// identical to one that succeeded, and end before the service can forget the first use of its key.
func (a Attempt) ReasonToHold() replayplan.Reason {
	switch result := a.Earlier.Result(); {
	case a.Allowed != 0:
		return ""
	case a.Held != "":
		return a.Held
	case a.AfterDrop:
		return replayplan.AfterDrop
	case len(a.Earlier) == 0 && a.Unrecorded:
		return replayplan.Unfinished
	case len(a.Earlier) == 0:
		return replayplan.Different
	case result.Outcome == replayplan.CallFailed:
		return replayplan.Failed
	case result.Outcome != replayplan.CallSucceeded:
		return replayplan.Unfinished
	case a.Service == nil || len(result.Digest) == 0:
		return replayplan.Forgotten
	case !bytes.HasPrefix(result.Digest, a.Digest): // a call without a callee is reviewed again when it has one
		return replayplan.Changed
	case a.Now+a.Service.Timeout.Milliseconds() >= a.Earlier[0].At+a.Service.RemembersKeys.Milliseconds():
		return replayplan.Forgotten
	}
	return ""
}
