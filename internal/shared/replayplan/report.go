package replayplan

import "time"

// RestoreReport says what the replay of a job's last restore has done differently. It compares calls and answers, and not state.
type RestoreReport struct {
	Restored     time.Time `json:"restored,omitzero" doc:"Time of the restore. Absent if the job has no report."`
	Point        uint64    `json:"point,omitempty" doc:"Restore point to which the job returned."`
	Undo         uint64    `json:"undo,omitempty" doc:"Restore point that undoes the restore. Absent if it is no longer kept."`
	Replaying    bool      `json:"replaying,omitempty" doc:"True if the replay has not finished, so the report is incomplete."`
	HoldsCalls   bool      `json:"holdsCalls,omitempty" doc:"True if calls that replayed input causes, as through timers, are held until the acknowledgement."`
	Backup       time.Time `json:"backup,omitzero" doc:"Time of the state, if the job was restored from a backup. Nothing later was recorded, so nothing is compared."`
	NewOffsets   bool      `json:"newOffsets,omitempty" doc:"The job was not restored, but got offsets from which records can repeat. Nothing is compared."`
	HoldsUntil   time.Time `json:"holdsUntil,omitzero" doc:"After a backup, such calls are held at least until this time, even after the acknowledgement."`
	Acknowledged time.Time `json:"acknowledged,omitzero"`

	Calls         *Calls `json:"calls,omitempty" doc:"Calls that are held, decided or no longer made, without bodies. Absent if the job has no services."`
	RepeatedCalls bool   `json:"repeatedCalls,omitempty" doc:"True if the restore had acceptRepeats, so its calls were neither held nor compared."`

	Answers   []ChangedAnswers `json:"answers,omitempty" doc:"Requests that got another answer than their clients did, by kind."`
	Overtook  *ChangedAnswers  `json:"overtook,omitempty" doc:"Input that may have run out of order with the result of a held call, so the state may differ. It has no statuses."`
	Unchecked int64            `json:"unchecked,omitempty" doc:"Replayed requests whose answers were not kept, because Weir 0.5.0 accepted them."`
	Gap       bool             `json:"gap,omitempty" doc:"True if the kept input has a gap. The state and this report lack its requests and calls."`
	Missing   int64            `json:"missing,omitempty" doc:"Input that was not replayed, because it was omitted or erased."`
}

// ChangedAnswers are the requests whose answers differ in one way.
type ChangedAnswers struct {
	Kind     string            `json:"kind" enum:"kept-refused,other-status,other-reply,no-reply,overtook"`
	Meaning  string            `json:"meaning" doc:"The kind in words, to follow a number of requests."`
	Total    int64             `json:"total" doc:"Includes requests that are not stored, because of the job's limit or an erasure."`
	Stored   int64             `json:"stored" doc:"The number that a higher limit would list."`
	Requests []ReplayedRequest `json:"requests" doc:"The oldest ones."`
}

// ReplayedRequest is a request that got another answer in a replay.
type ReplayedRequest struct {
	Time     time.Time `json:"time" doc:"When it was first accepted."`
	Function string    `json:"function"`
	Handler  string    `json:"handler,omitempty"`
	Key      string    `json:"key"`
	Before   int       `json:"before" doc:"Status that its client got."`
	After    int       `json:"after,omitempty" doc:"Status in the replay. Absent while the reply is held."`
}
