package deadletter

import (
	"encoding/json"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// origins are the values of HeaderOrigin.
var origins = map[functions.Kind]string{functions.KindSend: "function", functions.KindIngress: "ingress", functions.KindRequest: "request"}

// OriginName returns the HeaderOrigin for a kind of message.
func OriginName(kind functions.Kind) string { return origins[kind] }

// Redrive is the value of functions.TagRedrive. A redrive travels as a request, so that it is
// deduplicated and answered, but the function sees the original kind and caller.
type Redrive struct {
	UID       string `json:"uid"` // of the job that Ref belongs to
	Ref       Ref    `json:"ref"`
	Origin    string `json:"origin,omitempty"`
	Caller    string `json:"caller,omitempty"` // with CallerKey, a stored address
	CallerKey []byte `json:"callerKey,omitempty"`
}

// RedriveKeyPrefix starts every RedriveKey.
const RedriveKeyPrefix = "dead-letter:"

// RedriveKey returns the idempotency key for the redrives of a message that had none, given the ID
// and timestamp of its letter.
func RedriveKey(id string, millis int64) string {
	return fmt.Sprintf("%s%s %d", RedriveKeyPrefix, id, millis)
}

// Append appends r to a message's extensions.
func (r *Redrive) Append(ext []byte) []byte {
	value, err := json.Marshal(r)
	if err != nil {
		panic(fmt.Sprintf("deadletter: encode redrive: %v", err))
	}
	return functions.AppendExt(ext, functions.TagRedrive, value)
}

// RedriveOf returns nil if m is not a redrive, or was redriven by an earlier release.
func RedriveOf(m *functions.Message) *Redrive {
	if value := functions.Ext(m.Ext, functions.TagRedrive); len(value) > 0 {
		if r := new(Redrive); json.Unmarshal(value, r) == nil {
			return r
		}
	}
	return nil
}

// OriginalKind returns the kind that m had before any redrive.
func OriginalKind(m *functions.Message) functions.Kind {
	if r := RedriveOf(m); r != nil {
		for kind, name := range origins {
			if name == r.Origin {
				return kind
			}
		}
	}
	return m.Kind
}

// Reasons why a redriven message did not fail, but still had no result.
const (
	Late       = "late"
	Filtered   = "filtered"
	Superseded = "superseded" // a firing, by a later one of its window
)

const (
	// ProblemLate is the problem type for a redrive that its own window dropped. It may run again.
	ProblemLate = "dropped-late"
	// ProblemSuperseded is the problem type for a Superseded firing.
	ProblemSuperseded = "firing-superseded"
	// HeaderDropped has the reason in the response to a redrive that ran, and so must not run again.
	HeaderDropped = "weir-dropped"
)

// Dropped returns the reason in the response to a redrive, or "".
func Dropped(answer *router.Answer) string {
	if answer.Problem != nil && answer.Problem.Type == ProblemLate {
		return Late
	}
	if answer.Problem != nil && answer.Problem.Type == ProblemSuperseded {
		return Superseded
	}
	for _, h := range answer.Header {
		if h[0] == HeaderDropped {
			return h[1]
		}
	}
	return ""
}
