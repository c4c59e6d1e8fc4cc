// Package replayplan has the options and the plan of the replay after a restore, which the JobManager,
// the API and the CLI share.
package replayplan

import "time"

// The values of the options.
const (
	Skip    = "skip"
	Replay  = "replay"
	Publish = "publish"
	ByTime  = "time"
)

// Options are an operator's choices.
type Options struct {
	KeepCode       bool `query:"keepCode" doc:"Run the current version on the restored state, instead of the point's version."`
	IgnoreVersions bool `query:"ignoreVersions" doc:"Run without the versionColumn of any egress, until the next deployment."`
	Input
}

// Input has the options that need kept input.
type Input struct {
	AcceptGap       bool   `query:"acceptGap" doc:"Restore although input since the point is missing."`
	AcceptRepeats   bool   `query:"acceptRepeats" doc:"Hold no service call, so one can take effect twice. Required if the plan has repeatsCalls."`
	AcceptStaleRows bool   `query:"acceptStaleRows" doc:"Undo a restore although upserted rows keep the values of its replay."`
	RepeatedOutput  string `query:"repeatedOutput" enum:"publish,skip" doc:"Whether the replay appends to topics and tables again. Required if the plan has appends."`
	FailedRequests  string `query:"failedRequests" enum:"replay,skip" doc:"Whether to replay the requests that failed, were rejected or got a 5xx reply. The default is skip."`
	SkippedBefore   string `query:"skippedBefore" enum:"replay,skip" doc:"Whether to replay the input that an earlier restore has left out. Required if the plan has any."`
	Order           string `query:"order" enum:"requests,time" doc:"With requests, the default, input that arrived after a request was answered is replayed after it. With time, input less than half a second apart can swap, and the replay needs fewer rounds."`

	SkipFrom     string   `query:"skipFrom" maxLength:"250" doc:"Leave out the kept input that meets all skip conditions: accepted at or after this time."`
	SkipUntil    string   `query:"skipUntil" maxLength:"250" doc:"Accepted before this time."`
	SkipHandlers []string `query:"skipHandler,explode" maxItems:"100" doc:"For one of these, as FUNCTION or FUNCTION#HANDLER."`
	SkipKeys     []string `query:"skipKey,explode" maxItems:"1000" doc:"For one of these keys."`
}

// Skips reports whether any input is to be left out.
func (o *Input) Skips() bool {
	return o.SkipFrom+o.SkipUntil != "" || len(o.SkipHandlers)+len(o.SkipKeys) > 0
}

// ReplayPlan says what becomes of the input that a job has kept since a restore point.
type ReplayPlan struct {
	Requests map[string]int64 `json:"requests" doc:"By FUNCTION#HANDLER, the requests, webhook events, signals and calls of other jobs that are replayed."`
	Changes  map[string]int64 `json:"changes" doc:"By ingress, the records that are replayed."`
	Omitted  map[string]int64 `json:"omitted,omitempty" doc:"By item of restorePoints.omitRequests, the requests that were not kept. Their effects are lost."`

	Skipped       int64     `json:"skipped,omitempty" doc:"Input that the skip conditions leave out."`
	SkipFrom      time.Time `json:"skipFrom,omitzero"`
	SkipUntil     time.Time `json:"skipUntil,omitzero"`
	SkippedBefore int64     `json:"skippedBefore,omitempty" doc:"Input that an earlier restore has left out, unless it is replayed."`
	Failed        int64     `json:"failed,omitempty" doc:"Requests that failed, were rejected or got a 5xx reply."`
	Refused       int64     `json:"refused,omitempty" doc:"Replayed requests that got a function's own 4xx. They stay refused."`
	WithoutStatus int64     `json:"withoutStatus,omitempty" doc:"Replayed requests that Weir 0.5.0 kept without a status. One that was refused can succeed, and is not reported."`
	Erased        int64     `json:"erased,omitempty" doc:"Input for keys that were erased since. It is never replayed."`
	Commands      int64     `json:"commands,omitempty" doc:"State edits, redrives and workflow repairs, which are lost."`
	Gap           bool      `json:"gap,omitempty" doc:"True if input is missing: it was dropped, damaged or not kept."`
	Dropped       int64     `json:"dropped,omitempty" doc:"The part of the missing input that was dropped or damaged."`

	Rounds       int64 `json:"rounds,omitempty" doc:"Rounds of the replay with the order requests. Each needs a checkpoint. Absent if the job has one task."`
	RoundsByTime int64 `json:"roundsByTime,omitempty" doc:"Rounds with the order time."`

	Appends []string       `json:"appends,omitempty" doc:"Egresses that append, so that repeated output is a duplicate."`
	Upserts []string       `json:"upserts,omitempty" doc:"Egresses whose rows get the replay's values. Rows that it does not write stay as they are."`
	Needs   []ReplayChoice `json:"needs,omitempty" doc:"Choices without which the restore is refused."`
}

// ReplayChoice is a decision that only the operator can make.
type ReplayChoice struct {
	Flag   string `json:"flag" doc:"As in weir restore, with its values."`
	Reason string `json:"reason"`
}
