package weir

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// anyFetch is the backoff.request of edition 3, in which any fetch can follow the wait.
const anyFetch = 1

// backoff lets an API client wait with package time between a failed fetch and its retry.
//
// Such a wait returns at once, because the sandbox advances its clock instead. The retry measures that
// advance, and sleeps durably for as long. If no retry follows, the turn fails as for any time.Sleep.
type backoff struct {
	request uint64        // the digest of the fetch that the running branch may retry, or 0
	since   time.Duration // the sandbox's clock at the start of the wait, or 0
}

// Fetch is the basis of package weirhttp, which most code should use instead. It is like
// [Workflow.Stream], except for the following:
//
//   - r.Path is an absolute URL, which must belong to a declared service.
//   - Only responses with a streaming media type have several parts.
//   - If Weir gives up retrying a status, the last response is the result, unless the outcome is
//     unknown in edition 3.
//   - In edition 2, repeating a failed fetch makes one more attempt with the same Idempotency-Key.
//
// aborted may be nil. It is checked like a [Workflow.Condition], and an error aborts the request.
func (wf *Workflow) Fetch(r Request, aborted func() error) (*Stream, error) {
	run := &wf.run
	if !run.enterEdition2("an HTTP request") {
		return nil, errGoroutine
	}
	target, _, _ := strings.Cut(r.Path, "?")
	s := &Stream{request: pending{run: run, kind: abi.RecordRequest, name: target}, aborted: aborted}
	command := run.requestCommand("", &r)
	command.Ext = abi.AppendHeader(command.Ext, abi.HeaderStream, abi.StreamAuto)
	command.Parse(command.Append(nil)) // a copy, which outlives the backoff
	digest := uint64(anyFetch)
	if !run.edition.KeepsOwnKeys() {
		digest = fetchDigest(&command)
	}
	err := s.backOff(digest)
	switch {
	case err != nil:
	case run.edition.KeepsOwnKeys():
		err = s.open(&command)
	default:
		err = s.openOrRepeat(&command, digest)
	}
	if err != nil || s.Status >= 400 {
		run.backoff = backoff{request: digest}
	}
	responded := abi.PseudoHeader(s.request.result.ext, abi.HeaderComplete) != nil
	if err != nil && (!responded || run.edition.StrictOutcomes() && errors.Is(err, ErrOutcomeUnknown)) {
		return nil, err
	}
	return s, nil
}

// backOff sleeps if the caller has waited to retry this request. After an error, it must not be sent.
func (s *Stream) backOff(digest uint64) error {
	r := s.request.run
	if waited := r.backoff; waited.request == digest && waited.since != 0 {
		p := &pending{run: r, kind: abi.RecordSleep, name: "sleep"}
		r.begin(p, &abi.Record{Name: bytesOf("backoff"), Time: excuseSleep(waited.since).Milliseconds()})
		if err := s.await(p); err != nil || p.err != nil {
			return cmp.Or(err, p.err)
		}
	}
	if s.aborted != nil && s.aborted() != nil {
		s.abort(s.aborted())
	}
	return s.err
}
