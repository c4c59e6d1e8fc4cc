package replayplan

import "time"

// Reason says why a call is held.
type Reason string

// The reasons. Except for Different and AfterDrop, an identical call was made before the restore.
const (
	Different   Reason = "different"   // no identical call was made
	Failed      Reason = "failed"      // it had no effect
	Unfinished  Reason = "unknown"     // it may have had one
	Forgotten   Reason = "forgotten"   // it succeeded, but the service may not remember its key
	Changed     Reason = "changed"     // it succeeded, but with another destination, headers or body
	Unavailable Reason = "unavailable" // it succeeded, but its repetition has not
	AfterDrop   Reason = "after-drop"  // the result of a dropped call has caused it
)

// Outcome says how a call ended before the restore.
type Outcome string

// The outcomes.
const (
	CallSucceeded Outcome = "succeeded"
	CallFailed    Outcome = "failed"
	CallUnknown   Outcome = "unknown"
)

// Call is a service call of a function or a workflow.
type Call struct {
	ID       string `json:"id" doc:"The Idempotency-Key that Weir has given the call."`
	Function string `json:"function"`
	Key      string `json:"key"`
	Service  string `json:"service,omitempty" doc:"Absent, like method and path, if release 0.5.0 has sent the call."`
	Method   string `json:"method,omitempty"`
	Path     string `json:"path,omitempty"`
	Body     []byte `json:"body,omitempty" doc:"The first 1 KiB, in base64. Only the routes for deployers return it."`
	OwnKey   string `json:"ownKey,omitempty" doc:"The Idempotency-Key that a workflow has set in place of id."`
	Size     int    `json:"size,omitempty" doc:"Size of the whole body."`
	To       string `json:"to,omitempty" doc:"The URL of the service, or \"job NAME\". Absent if it is unknown."`
}

// Sender says who has sent a call. It is empty for the job's normal work.
type Sender string

// The senders.
const (
	ByOperator Sender = "operator" // it was held
	ByReplay   Sender = "replay"   // a restore that held no calls has repeated it
)

// EarlierCall is a call from before a restore. One that was sent again has several with the same ID.
type EarlierCall struct {
	Call
	Time    time.Time `json:"time,omitzero"`
	Outcome Outcome   `json:"outcome" enum:"succeeded,failed,unknown"`
	Status  int       `json:"status,omitempty"`
	By      Sender    `json:"by,omitempty" enum:"operator,replay" doc:"Present if an operator has sent it, or a restore with acceptRepeats has repeated it."`

	Instead []Replacement `json:"instead,omitempty" doc:"Only in unmade: up to 10 held or decided calls with the same cause. If one was completed with this call's result, the state shows this call."`
}

// Replacement is a call that a replay has made for the same cause as an EarlierCall.
type Replacement struct {
	Call
	Action string `json:"action,omitempty" enum:"send,complete,drop" doc:"Absent while it is held."`
}

// Comparison has the calls from before a restore that matter for a decision.
type Comparison struct {
	Earlier  []EarlierCall `json:"earlier,omitempty" doc:"The calls with the same ID, and up to 10 with the same cause that were not made again."`
	Unpaired []EarlierCall `json:"unpaired,omitempty" doc:"Up to 10 other calls of the key that were not made again, and have the cause of no held or decided call. Weir cannot tell whether this call replaces one."`
}

// DecidedCall is a call that was held.
type DecidedCall struct {
	Call
	Action    string    `json:"action" enum:"send,complete,drop"`
	Status    int       `json:"status,omitempty" doc:"With which it was completed."`
	DecidedAt time.Time `json:"decidedAt"`
	Comparison
}

// HeldCall is a call that waits for an operator's decision.
type HeldCall struct {
	Call
	HeldAt time.Time `json:"heldAt"`
	Reason Reason    `json:"reason" enum:"different,failed,unknown,forgotten,changed,unavailable,after-drop"`
	Comparison
}

// Calls is the part of a restore's report that concerns service calls.
type Calls struct {
	TotalHeld   int           `json:"totalHeld"`
	Held        []HeldCall    `json:"held" doc:"Up to the limit, by function and key."`
	LastHeldAt  time.Time     `json:"lastHeldAt,omitzero" doc:"Pass it as until to decide only the calls that were counted."`
	TotalUnmade int           `json:"totalUnmade"`
	Unmade      []EarlierCall `json:"unmade" doc:"Calls from before the restore that the replay has not made, up to the limit."`
	Unsettled   bool          `json:"unsettled,omitempty" doc:"True while the job may still make the calls in unmade, because a call is held, or the timers, calls and messages that follow a decision have not ended."`

	TotalDecided int           `json:"totalDecided"`
	Decided      []DecidedCall `json:"decided" doc:"Up to the limit."`
	Gap          bool          `json:"gap,omitempty" doc:"True if the kept input has a gap, so earlier calls may be missing."`
}

// CallFilter selects the calls that meet all of its conditions.
type CallFilter struct {
	IDs      []string  `query:"id,explode" maxItems:"1000" doc:"Only calls with one of these IDs."`
	Service  string    `query:"service" doc:"Only calls to this service."`
	Function string    `query:"function" doc:"Only calls of this function or workflow."`
	Key      string    `query:"key" doc:"Only calls of this key."`
	Reason   string    `query:"reason" enum:"different,failed,unknown,forgotten,changed,unavailable,after-drop" doc:"Only calls that are held for this reason."`
	Until    time.Time `query:"until" doc:"Only calls that were held by this time."`
}

// Empty reports whether the filter selects all calls.
func (f *CallFilter) Empty() bool {
	return len(f.IDs) == 0 && f.Service+f.Function+f.Key+f.Reason == "" && f.Until.IsZero()
}

// The actions of a CallDecision.
const (
	Send     = "send"
	Complete = "complete"
	Drop     = "drop"
)

// CallDecision is what an operator does with held calls.
type CallDecision struct {
	Action string `json:"action"`
	CallResponse
}

// CallResponse is the result with which an operator completes a call.
type CallResponse struct {
	Status      int    `json:"status" minimum:"200" maximum:"599"`
	Body        []byte `json:"body,omitempty" doc:"In base64."`
	ContentType string `json:"contentType,omitempty" maxLength:"250"`
}

// DecidedCalls is the result of a decision.
type DecidedCalls struct {
	Decided int `json:"decided"`
	Gone    int `json:"gone,omitempty" doc:"Selected calls that were cancelled or decided meanwhile."`
}
