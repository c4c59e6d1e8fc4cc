package page

// WorkflowRun has the results of the workflow benchmarks.
type WorkflowRun struct {
	Versions string        `json:"versions"`
	Machine  string        `json:"machine"`
	Rows     []WorkflowRow `json:"rows"`
	// ShortStep and LongStep are the CPU microseconds per step in runs of 10 and 1,000 steps.
	ShortStep float64 `json:"shortStepMicros"`
	LongStep  float64 `json:"longStepMicros"`
	// WaitingBytes is the growth of resident memory for each of Waiting runs.
	Waiting      float64 `json:"waitingRuns"`
	WaitingBytes float64 `json:"bytesPerWaitingRun"`
}

// WorkflowRow compares one three-step workflow at one number of connections.
type WorkflowRow struct {
	Steps       string        `json:"steps"`
	Connections int           `json:"connections"`
	Weir        WorkflowRates `json:"weir"`
	Restate     WorkflowRates `json:"restate"`
}

// WorkflowRates describe the runs that one system completed.
type WorkflowRates struct {
	PerSecond    float64 `json:"perSecond"`
	PerCPUSecond float64 `json:"perCPUSecond"`
	P99          float64 `json:"p99"` // ms
}

// TemporalRun has the median runs per CPU-second of the workflow with three HTTP calls.
type TemporalRun struct {
	Versions        string  `json:"versions"`
	Machine         string  `json:"machine"`
	Weir            float64 `json:"weir"`
	Activities      float64 `json:"activities"`
	LocalActivities float64 `json:"localActivities"`
}
