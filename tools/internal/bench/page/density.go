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

// IdleMemoryMeasure names the row that the README repeats.
const IdleMemoryMeasure = "Memory per idle job, MiB"

// IdleMemory returns the value of that row, or 0 if it was not measured.
func (r *DensityRun) IdleMemory() float64 {
	for _, row := range r.Rows {
		if row.Measure == IdleMemoryMeasure {
			return row.Value
		}
	}
	return 0
}
