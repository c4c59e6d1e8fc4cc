package page

import "math"

// JSONRun is one run of the JSON workloads.
type JSONRun struct {
	Date      string    `json:"date"`
	Machine   string    `json:"machine"`
	Versions  string    `json:"versions"`
	FlinkHeap string    `json:"flinkHeap"`
	Rows      []JSONRow `json:"rows"`
	Omitted   []string  `json:"omitted,omitempty"` // each row that has no result, with the reason
}

// JSONRow is the result of one system on one workload.
type JSONRow struct {
	Name         string  `json:"name"`
	Workload     string  `json:"workload"`
	System       string  `json:"system"`
	Keys         int     `json:"keys"`
	RecordBytes  float64 `json:"recordBytes"` // mean size of an input value
	PerCPUSecond float64 `json:"recordsPerCPUSecond"`
	PerSecond    float64 `json:"recordsPerSecond"`
	PeakMB       float64 `json:"peakResidentMB"`
	// Drift is PerCPUSecond in the second half of the measurement divided by that in the first.
	Drift         float64 `json:"drift"`
	WarmUpSeconds float64 `json:"warmUpSeconds"`
	OtherCores    float64 `json:"otherCores"` // used by the broker and all other processes
	Commits       int     `json:"commits"`    // observed during the measurement
	Outputs       int64   `json:"outputs"`    // read back, including the warm-up
}

// Flink is the System of the rows that the others are compared with.
const Flink = "Flink"

// FlinkFor returns Flink's result on the workload of a Weir row, or nil.
func (r JSONRun) FlinkFor(weir JSONRow) *JSONRow {
	for _, row := range r.Rows {
		if row.System == Flink && weir.System != Flink && row.Workload == weir.Workload {
			return &row
		}
	}
	return nil
}

// Table returns the run as it appears on the results page.
func (r JSONRun) Table() (string, error) { return renderPart("json", r) }

// quotient returns a/b with two decimals.
func quotient(a, b float64) number { return number(math.Round(100*a/b) / 100) }
