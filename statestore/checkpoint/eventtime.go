package checkpoint

// EventTime is a job's committed progress in event time. Times are Unix milliseconds and never
// decrease. Manifests share it, so it must not be modified.
type EventTime struct {
	Input      int64            `json:"input"`                // the watermark of the ingresses
	Slowest    string           `json:"slowest,omitempty"`    // the partition that limits Input
	Watermarks map[string]int64 `json:"watermarks,omitempty"` // by event-time function; at most Input
	Late       uint64           `json:"late,omitempty"`       // messages that arrived behind a watermark
	Outliers   uint64           `json:"outliers,omitempty"`   // timestamps that the watermark ignored

	// The following fields describe one checkpoint, and the next one replaces them.

	// Proposed becomes Input after all tasks have checked that they overlooked no partition or
	// record. It is nil if there is nothing to check.
	Proposed *int64            `json:"proposed,omitempty"`
	Backlog  bool              `json:"backlog,omitempty"` // Slowest has many unread records
	Idle     bool              `json:"idle,omitempty"`    // all partitions are idle
	Reason   string            `json:"reason,omitempty"`  // further detail on why Input does not advance
	Waiting  map[string]string `json:"waiting,omitempty"` // what keeps a function's watermark below Input
	// Ordered is an estimate of the bytes that wait for the watermarks of ordered functions.
	Ordered int64 `json:"ordered,omitempty"`
	// Awaited is the lowest Input that a timer or a paused partition waits for. It is nil if there is
	// none, or if the job never defers a commit.
	Awaited *int64 `json:"awaited,omitempty"`
	// Quiet is the timeout of Slowest in milliseconds, if a backfill should wait for it to expire.
	Quiet int64 `json:"quiet,omitempty"`

	// Senders lists, by function, the functions that have ever sent it a message. Only a job with
	// services and several event-time functions has it.
	Senders map[string][]string `json:"senders,omitempty"`
	// Chains records how the results of windows reach other windows.
	Chains Chains `json:"chains,omitempty"`
}
