package checkpoint

// EventTime is a job's committed progress in event time. Times are Unix milliseconds and never
// decrease. Manifests share it, so it must not be modified.
type EventTime struct {
	Input      int64            `json:"input"`                // the watermark of the ingresses
	Slowest    string           `json:"slowest,omitempty"`    // the partition that limits Input
	Watermarks map[string]int64 `json:"watermarks,omitempty"` // by event-time function; at most Input
	Late       uint64           `json:"late,omitempty"`       // messages that arrived behind a watermark
	Outliers   uint64           `json:"outliers,omitempty"`   // timestamps that the watermark ignored
}
