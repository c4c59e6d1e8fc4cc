package page

// DensityRun measures many small jobs on one server and on a cluster.
type DensityRun struct {
	Versions string       `json:"versions"`
	Machine  string       `json:"machine"`
	Jobs     int          `json:"jobs"`
	Rows     []DensityRow `json:"rows"`
}

// DensityRow is one figure, and what it is compared with in the same run.
type DensityRow struct {
	Measure string  `json:"measure"`
	Value   float64 `json:"value"`
	Against string  `json:"against,omitempty"`
	Other   float64 `json:"other,omitempty"`
}
