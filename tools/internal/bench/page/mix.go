package page

import "math"

// MixRun is one run of a set of everyday functions or Nexmark queries.
type MixRun struct {
	Date      string   `json:"date"`
	Machine   string   `json:"machine"`
	Versions  string   `json:"versions"`
	FlinkHeap string   `json:"flinkHeap"`
	Baseline  string   `json:"baseline,omitempty"` // file name of the other Weir binary
	Rows      []MixRow `json:"rows"`

	Keys          float64 `json:"keys,omitempty"`          // if there are more than 1,000
	StateMemoryMB float64 `json:"stateMemoryMB,omitempty"` // if state is on disk
}

// MixRow is the result of every system on one function.
type MixRow struct {
	Name     string     `json:"name"`
	Work     string     `json:"work"`
	Weir     MixResult  `json:"weir"`
	Flink    MixResult  `json:"flink"`
	Baseline *MixResult `json:"baseline,omitempty"`
}

// MixResult is the result of one system on one function.
type MixResult struct {
	PerCPUSecond float64   `json:"recordsPerCPUSecond"`
	PerSecond    float64   `json:"recordsPerSecond,omitempty"`
	Turns        []float64 `json:"turns,omitempty"` // records per CPU-second in each round
	PeakMB       float64   `json:"peakResidentMB"`
	Compared     int       `json:"compared,omitempty"` // outputs found equal to Flink's
}

// Ratio returns Weir's rate divided by Flink's.
func (r MixRow) Ratio() number { return quotient(r.Weir.PerCPUSecond, r.Flink.PerCPUSecond) }

// Mean returns a row with the geometric means of Weir's and Flink's rates.
func (r MixRun) Mean() MixRow {
	weir, flink, root := 1.0, 1.0, 1/float64(len(r.Rows))
	for _, row := range r.Rows {
		weir *= math.Pow(row.Weir.PerCPUSecond, root)
		flink *= math.Pow(row.Flink.PerCPUSecond, root)
	}
	return MixRow{Weir: MixResult{PerCPUSecond: weir}, Flink: MixResult{PerCPUSecond: flink}}
}

// Table returns the run as it appears on the results page.
func (r MixRun) Table() (string, error) { return renderPart("mix", r) }
