package abi

// FeatureWorkflows is the feature of a module that has workflows. A workflow is a function whose
// messages are an [Activation] followed by events, and whose replies are commands.
const FeatureWorkflows = "workflows"

// FeatureOrderedWorkflows is the feature of a module whose workflows use the arrival times of events,
// and the records from [RecordQuery] and [RecordReclaim] on.
const FeatureOrderedWorkflows = "ordered-workflows"

// RecordKind is the kind of a [Record].
type RecordKind uint8

// Events, which the host sends to a workflow.
const (
	RecordStart   RecordKind = 1 // Value is the input, and Key the random seed
	RecordResult  RecordKind = 2 // the outcome of Step; Aux is the error text
	RecordCancel  RecordKind = 3 // cancellation was requested; Aux is the reason
	RecordSetting RecordKind = 4 // in both directions: the Value of the setting Name in this run
	RecordQuery   RecordKind = 5 // asks a reader for the query Name; it is not journaled
)

// Commands, which a workflow returns. RecordCall to RecordEmit are steps, numbered from 1.
const (
	RecordCall     RecordKind = 16 // calls the function or child workflow Name
	RecordRequest  RecordKind = 17 // calls the service Name: Aux is the method, and Key the path
	RecordSleep    RecordKind = 18 // waits for Time milliseconds
	RecordWait     RecordKind = 19 // waits for the signal Name
	RecordSend     RecordKind = 20 // sends a message after Time milliseconds
	RecordEmit     RecordKind = 21 // writes to the egress Name: Aux is the topic; flags as in an op
	RecordDrop     RecordKind = 22 // abandons the result of Step; with a Name, puts back its unread signal
	RecordReturn   RecordKind = 23 // completes the run with Value
	RecordFail     RecordKind = 24 // fails the run with Status and the text Aux
	RecordContinue RecordKind = 25 // restarts the run with an empty journal and the input Value
	RecordYield    RecordKind = 26 // ends the commands of one event; Step counts the random numbers that it drew
	RecordMiss     RecordKind = 27 // the whole reply if the guest does not have the suspended run
	RecordShield   RecordKind = 28 // postpones cancellation while Status is 1
	RecordNotice   RecordKind = 29 // the code has seen the cancellation, so later steps are spared
	RecordReclaim  RecordKind = 30 // the signal Name of Step went to the loser of a race; it is not journaled
	RecordStop     RecordKind = 31 // the body has failed, which cancels the run's other branches
	RecordAnswer   RecordKind = 32 // the reply to a query, or to the update that arrived at Time
	RecordRead     RecordKind = 33 // the code has decoded the event of Step that arrived at Time; see [FlagReport]
)

// Flags of events, and of RecordFail.
const (
	FlagReplayed  = 1  // the run has handled this event before
	FlagFailed    = 2  // the step failed, or the setting has no value
	FlagCancelled = 4  // the failure is a cancellation; on a step or a drop, the cancellation failed that step
	FlagOrdered   = 8  // on a start: later events have an arrival time
	FlagEcho      = 16 // on a start: the run only decodes its input, and returns it
	FlagReport    = 32 // on a start, result or query: each decoding of its value makes a [RecordRead], which is not journaled
)

// Flags of steps.
const (
	FlagShielded = 16 // the step was made in a shield
	FlagEndless  = 32 // a sleep has no timer, and a wait takes every signal until it is dropped
	FlagMarker   = 64 // a sleep ends as if its result had arrived at Time; see [Record.Arrival]
)

// UpdatePrefix starts the Name of the wait for an update. No signal's name has a colon.
const UpdatePrefix = "update:"

// StreamPrefix and the number of a request's step are the Name of a wait that reads the next part of
// its streamed response.
const StreamPrefix = "stream:"

// DropAborts is the Status of a [RecordDrop] that aborts the request of its Step, or the rest of the
// streamed response.
const DropAborts = 1

// StatusCancelled is the status of a result with [FlagCancelled].
const StatusCancelled = 499

const (
	activationHeader = 24
	recordHeader     = 36
)

// Activation starts each message to a workflow. Its tokens are random and below 2^53, so a guest
// never resumes a run whose progress the host has discarded.
type Activation struct {
	From    uint64 // the token of the suspended run, or 0 to start from the beginning
	To      uint64 // the run's token after this activation
	Version uint32
}

// Reader reports whether the activation is for the copy of a run that answers queries.
func (a *Activation) Reader() bool { return a.To&readerBit != 0 && a.To&1 == 0 }

// ReaderToken turns a number into a token for a reader.
func ReaderToken(n uint64) uint64 { return n<<1&(readerBit-1) | readerBit }

const readerBit = 1 << 52

// Append appends the encoded header.
func (a *Activation) Append(b []byte) []byte {
	return le.AppendUint64(le.AppendUint64(le.AppendUint64(b, a.From), a.To), uint64(a.Version))
}

// Parse decodes the header, and returns the records after it.
func (a *Activation) Parse(b []byte) (rest []byte, ok bool) {
	if len(b) < activationHeader {
		return nil, false
	}
	a.From, a.To, a.Version = le.Uint64(b), le.Uint64(b[8:]), le.Uint32(b[16:])
	return b[activationHeader:], true
}

// Record is an event or a command of a workflow.
type Record struct {
	Kind   RecordKind
	Flags  uint8
	Status uint16 // an HTTP status
	Step   uint32
	Time   int64 // Unix milliseconds in an event, and a duration in a command

	Name, Key, Value, Aux, Ext []byte
}

// Arrival returns when an event reached its run, in Unix microseconds. It is the event's Time for a
// start, and for a run without [FlagOrdered].
func (r *Record) Arrival() int64 {
	if len(r.Key) != 8 {
		return r.Time * 1000
	}
	return int64(le.Uint64(r.Key))
}

// Append appends the encoded record.
func (r *Record) Append(b []byte) []byte {
	b = le.AppendUint64(b, uint64(r.Kind)|uint64(r.Flags)<<8|uint64(r.Status)<<16|uint64(r.Step)<<32)
	b = le.AppendUint64(b, uint64(r.Time))
	b = le.AppendUint64(b, uint64(len(r.Name))|uint64(len(r.Key))<<32)
	b = le.AppendUint64(b, uint64(len(r.Value))|uint64(len(r.Aux))<<32)
	b = le.AppendUint32(b, uint32(len(r.Ext)))
	return append(append(append(append(append(b, r.Name...), r.Key...), r.Value...), r.Aux...), r.Ext...)
}

// Parse decodes the first record of b, as views of b. ok is false if b is empty or truncated.
func (r *Record) Parse(b []byte) (rest []byte, ok bool) {
	if len(b) < recordHeader {
		return nil, false
	}
	name, key, value, aux, ext := le.Uint32(b[16:]), le.Uint32(b[20:]), le.Uint32(b[24:]), le.Uint32(b[28:]), le.Uint32(b[32:])
	if recordHeader+uint64(name)+uint64(key)+uint64(value)+uint64(aux)+uint64(ext) > uint64(len(b)) {
		return nil, false
	}
	r.Kind, r.Flags, r.Status, r.Step, r.Time = RecordKind(b[0]), b[1], le.Uint16(b[2:]), le.Uint32(b[4:]), int64(le.Uint64(b[8:]))
	at := recordHeader
	r.Name, at = part(b, at, int(name))
	r.Key, at = part(b, at, int(key))
	r.Value, at = part(b, at, int(value))
	r.Aux, at = part(b, at, int(aux))
	r.Ext, at = part(b, at, int(ext))
	return b[at:], true
}

// ValidSignal reports whether a signal's name has 1 to 200 letters, digits, '.', '_' and '-'.
func ValidSignal(name string) bool {
	for _, c := range []byte(name) {
		if (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9') && c != '.' && c != '_' && c != '-' {
			return false
		}
	}
	return name != "" && len(name) <= 200
}
