package wire

import "time"

// ProfileQuery starts or collects a profile of a worker's guests. Older releases ignore it, and
// respond without a Profile.
type ProfileQuery struct {
	ID uint64 `json:"id"`
	// Lease starts the profile, which is discarded after this time. Zero collects it.
	Lease time.Duration `json:"lease,omitempty"`
}

// Profile is the response to a ProfileQuery.
type Profile struct {
	Tasks     int            `json:"tasks"`
	Refusal   string         `json:"refusal,omitempty"`
	Functions []string       `json:"functions,omitempty"`
	Stacks    []ProfileStack `json:"stacks,omitempty"`
}

// ProfileStack is the estimated time in one call stack.
type ProfileStack struct {
	Frames  []int `json:"frames" doc:"Indexes in functions, innermost first."`
	Samples int64 `json:"samples"`
	Nanos   int64 `json:"nanos"`
}
