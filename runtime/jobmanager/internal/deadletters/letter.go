package deadletters

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/sdk/abi"
)

// DeadLetterView is a message that failed permanently, or an invalid record.
type DeadLetterView struct {
	ID       string    `json:"id" doc:"Identifies the letter for a redrive or deletion: topic[partition]@offset, or stored-GROUP-NUMBER if it is stored with the checkpoint."`
	Time     time.Time `json:"time"`
	Function string    `json:"function,omitempty" doc:"Target function. Absent if the record was rejected before it was routed."`
	Handler  string    `json:"handler,omitempty" doc:"Named handler that the message was for."`
	Key      string    `json:"key"`
	KeyBytes []byte    `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Source   string    `json:"source,omitempty" doc:"Position of the original record as topic[partition]@offset, or the egress that refused it."`
	Attempts int       `json:"attempts"`
	Cause    string    `json:"cause"`
	Where    string    `json:"where,omitempty" doc:"Location of the failure in the function's source code, if known."`
	Value    []byte    `json:"value,omitempty" doc:"Original value, in base64."`
	Redriven *Redriven `json:"redriven,omitempty" doc:"Result of redriving the letter. Absent if the job does not respond or the letter has no function."`

	RedriveCause string `json:"redriveCause,omitempty" doc:"Why the last redrive failed."`
	Late         bool   `json:"late,omitempty" doc:"True if the message has not failed, but a window dropped it as late. Its ID is late-GROUP-NUMBER, and the ID late alone selects all such records."`
	Filtered     bool   `json:"filtered,omitempty" doc:"True if the job's current filter drops the record, so that a redrive only closes the letter."`
}

// Redriven describes the redrives of a message. All letters of one message share it.
type Redriven struct {
	Times   int    `json:"times"`
	Through bool   `json:"through" doc:"True if the last redrive succeeded."`
	Dropped string `json:"dropped,omitempty" enum:"late,filtered,superseded" doc:"Present if a window, filter or step dropped the message or its output."`
}

// Letter is a dead letter with what a redrive needs.
type Letter struct {
	DeadLetterView
	Ext         []byte // extensions of the original message
	Idempotency string // of the request that failed, if it had one
	Bytes       int    // size in memory, including the value and headers
	Job         string // name of the job that wrote the letter

	// Record is set if the ingress with the ID Ingress rejected it, and other settings may accept it.
	Record  *router.Record
	Ingress string

	redrive deadletter.Redrive
	egress  string // see refusedBy
	piece   bool   // an earlier release split an oversized window into several letters

	unverified *signedDigest // prevents a redrive; see verifyClaims
}

// Parse returns a copy of the dead letter in a record of a dead-letter topic.
func Parse(id string, r router.Record) Letter {
	r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), slices.Clone(r.Headers)
	for i := range r.Headers {
		r.Headers[i] = router.Header{Key: strings.Clone(r.Headers[i].Key), Value: bytes.Clone(r.Headers[i].Value)}
	}
	return newLetter(id, new(deadletter.Parse(r)))
}

func newLetter(id string, from *deadletter.Letter) Letter {
	f := from.Fields
	l := Letter{
		DeadLetterView: DeadLetterView{
			ID: id, Time: time.UnixMilli(from.Record.Time), Function: f[deadletter.HeaderFunction], Value: from.Record.Value,
			Key: cmp.Or(f[deadletter.HeaderKey], string(from.Record.Key)), Source: f[deadletter.HeaderWhere],
			Cause: stacktrace.Strip(f[deadletter.HeaderCause]), Where: stacktrace.Source(f[deadletter.HeaderCause]),
		},
		Ext: from.Ext(), Idempotency: f[deadletter.HeaderIdempotency], Job: f[deadletter.HeaderJob], Ingress: f[router.LetterIngress],
		redrive: deadletter.Redrive{
			UID: f[deadletter.HeaderUID], Ref: from.Ref, Origin: f[deadletter.HeaderOrigin],
			Caller: f[deadletter.HeaderCaller], CallerKey: []byte(f[deadletter.HeaderCallerKey]),
		},
	}
	l.Late = from.Ref.Place == deadletter.KeptLate
	l.Attempts, _ = strconv.Atoi(f[deadletter.HeaderAttempts]) // written by Weir
	l.Bytes, l.Handler = len(l.Value)+len(l.Ext)+len(l.Key)+len(l.Cause), string(abi.PseudoHeader(l.Ext, abi.HeaderHandler))
	if l.redrive.Origin == "" && l.Source != "" {
		l.redrive.Origin = deadletter.OriginName(functions.KindIngress)
	}
	if l.piece = l.redrive.UID == "" && strings.Contains(l.Cause, "and this is one piece of it"); l.piece {
		l.Function = ""
	}
	if l.Ingress != "" {
		l.Record = new(from.Record)
		l.Record.Time, _ = strconv.ParseInt(f[router.LetterTimestamp], 10, 64) // written by Weir
	}
	if l.egress = refusedBy(&l); l.egress == "" {
		l.unverified = claimsToVerify(&l, from)
	}
	return l
}

// Strip removes what Selection.Bare omits.
func (l *Letter) Strip() { l.Value, l.Ext, l.Record, l.Cause, l.Where = nil, nil, nil, "", "" }

// redriveKey returns the idempotency key of a letter's redrives. It includes the time, because a
// recreated topic reuses offsets.
func (l *Letter) redriveKey() string {
	if l.Idempotency != "" {
		return l.Idempotency
	}
	return deadletter.RedriveKey(l.ID, l.Time.UnixMilli())
}

// message identifies a failed message. Each failed redrive adds a letter for it to the topic.
type message struct{ function, key, handler, redrive string }

func (l *Letter) message() message { return message{l.Function, l.Key, l.Handler, l.redriveKey()} }

// ref returns the letter's Ref, or derives one if it was written without.
func (l *Letter) ref() deadletter.Ref {
	if l.redrive.Ref.Place != "" {
		return l.redrive.Ref
	}
	name := l.redriveKey()
	if !strings.HasPrefix(name, deadletter.RedriveKeyPrefix) {
		name = fmt.Sprintf("%q %q %q %q", l.Function, l.Key, l.Handler, name)
	}
	sum := sha256.Sum256([]byte(name))
	return deadletter.Ref{Place: deadletter.Uncounted, Number: binary.LittleEndian.Uint64(sum[:])}
}
