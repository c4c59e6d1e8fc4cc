package abi

// FeatureWorkflows is the feature of a module that has workflows. A workflow is a function whose
// messages are an [Activation] followed by events, and whose replies are commands.
const FeatureWorkflows = "workflows"

// RecordKind is the kind of a [Record].
type RecordKind uint8

// Events, which the host sends to a workflow.
const (
	RecordStart   RecordKind = 1 // Value is the input, and Key the random seed
	RecordResult  RecordKind = 2 // the outcome of Step; Aux is the error text
	RecordCancel  RecordKind = 3 // cancellation was requested; Aux is the reason
	RecordSetting RecordKind = 4 // in both directions: the Value of the setting Name in this run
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
	RecordYield    RecordKind = 26 // ends the commands of one event
	RecordMiss     RecordKind = 27 // the whole reply if the guest does not have the suspended run
	RecordShield   RecordKind = 28 // postpones cancellation while Status is 1
	RecordNotice   RecordKind = 29 // the code has seen the cancellation, so later steps are spared
)

// Flags of events, and of RecordFail.
const (
	FlagReplayed  = 1 // the run has handled this event before
	FlagFailed    = 2 // the step failed, or the setting has no value
	FlagCancelled = 4 // the failure is a cancellation
)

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
