package page

// LatencyRun measures a write in clusters whose hosts have network delay between them.
type LatencyRun struct {
	Versions string       `json:"versions"`
	Machine  string       `json:"machine"`
	Rows     []LatencyRow `json:"rows"`
}

// LatencyRow holds the passes of one system, in the order of the table's columns.
type LatencyRow struct {
	System string        `json:"system"`
	Passes []LatencyPass `json:"passes"`
}

// LatencyPass is one load on one network. Times are in milliseconds, and round trips are measured.
type LatencyPass struct {
	Connections   int     `json:"connections"`
	HostRoundTrip float64 `json:"hostRoundTrip"`
	S3RoundTrip   float64 `json:"s3RoundTrip"`
	Writes        int     `json:"writes"`
	P50           float64 `json:"p50"`
	P99           float64 `json:"p99"`
}
