package api

// AlignmentView describes how a checkpoint treated the messages in flight.
type AlignmentView struct {
	Mode          string  `json:"mode" enum:"unaligned,aligned,fallback" doc:"A fallback is a checkpoint whose alignment timed out."`
	Millis        float64 `json:"millis" doc:"Time for which the alignment paused the ingresses."`
	InFlightBytes int64   `json:"inFlightBytes" doc:"Size of the unprocessed messages in the checkpoint, including parked and spilled ones."`
}
