package inputlog

import (
	"bytes"
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Call reports that a service call other than GET or HEAD may be sent after this checkpoint.
const Call Kind = 32

// SetCall makes e a Call, which has the key name in the state.
func (e *Entry) SetCall(function uint16, key []byte, name string, c *sentcall.Call) {
	e.Kind, e.Flags, e.Source = Call, 0, nil
	e.Message = functions.Message{Target: function, Key: key, Value: []byte(name), Ext: functions.AppendExt(nil, tags.Call, sentcall.Encode(c))}
}

// SetSend adds all of s but its outcome to a Call or a Result. An empty digest in a Result means that
// the request had no effect of its own, like a GET.
func (e *Entry) SetSend(s *sentcall.Send) {
	ext := functions.AppendExt(e.Message.Ext, tags.Digest, s.Digest)
	if len(s.Digest) > 0 {
		ext = functions.AppendExt(functions.AppendExt(ext, tags.Callee, []byte(s.To)), tags.Repeat, []byte(s.By))
	}
	e.Message.Time, e.Message.Ext = s.At, ext
}

// send reverses SetSend, and adds the outcome. ok is false if the request had no effect of its own.
func (e *Entry) send() (s sentcall.Send, ok bool) {
	ext, o := e.Message.Ext, e.Outcome()
	digest := functions.Ext(ext, tags.Digest) // nil in the log of 0.5.0
	s = sentcall.Send{
		At: e.Message.Time, To: string(functions.Ext(ext, tags.Callee)), By: replayplan.Sender(functions.Ext(ext, tags.Repeat)),
		Outcome: replayplan.CallUnknown, Status: int(o.Status),
	}
	if o.Succeeded() {
		s.Outcome, s.Digest = replayplan.CallSucceeded, bytes.Clone(digest)
	} else if o.Known {
		s.Outcome = replayplan.CallFailed
	}
	return s, digest == nil || len(digest) > 0
}

// SentCall returns the request in a Call, or an empty one for a Result.
func (e *Entry) SentCall() (sentcall.Call, error) {
	if e.Kind != Call {
		return sentcall.Call{}, nil
	}
	return sentcall.Parse[sentcall.Call](functions.Ext(e.Message.Ext, tags.Call))
}

// Sent is what the log knows about a call.
type Sent struct {
	History sentcall.History
	Place   int64 // the Entry.Time of its first entry, or Passed
	Unsent  bool  // it was cancelled before any request
}

// SentCalls returns the calls in a checkpoint's replay, except GET and HEAD, by the hash of their keys
// in the state.
func SentCalls(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest) (map[uint64]Sent, error) {
	calls := map[uint64]Sent{}
	return calls, ScanReplay(ctx, storage, m, func(_ int64, e *Entry, passed bool) error {
		if e.Kind != Call && e.Kind != Result || e.Flags&Removed != 0 {
			return nil
		}
		send, ok := e.send()
		if !ok {
			return nil
		}
		name := functions.Hash(e.Message.Value)
		s, known := calls[name]
		if !known {
			s.Place = e.Time()
			if passed {
				s.Place = Passed
			}
		}
		s.History = s.History.With(send)
		s.Unsent = e.Outcome().Cancelled && len(s.History) == 1 && s.History[0].Outcome == replayplan.CallFailed
		calls[name] = s
		return nil
	})
}
