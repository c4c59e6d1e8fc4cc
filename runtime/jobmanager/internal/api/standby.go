package api

// StandbyView describes the standbys of a running job.
type StandbyView struct {
	Wanted       int           `json:"wanted" doc:"The job's parallelism times its standby setting."`
	Ready        int           `json:"ready" doc:"Standbys that have their task's state and are less than 30 seconds behind."`
	LagMillis    int64         `json:"lagMillis" doc:"Age of the oldest checkpoint that a standby has not applied."`
	Bytes        int64         `json:"bytes" doc:"Memory that the standbys use for state."`
	Problem      string        `json:"problem,omitempty" doc:"Why a standby is missing, has failed or lags."`
	TaskManagers []StandbyHost `json:"taskManagers,omitempty"`
}

// StandbyHost describes a job's standbys on one TaskManager.
type StandbyHost struct {
	TaskManager string `json:"taskManager"`
	Tasks       []int  `json:"tasks"`
	State       string `json:"state" enum:"loading,ready,lagging,failed"`
	Checkpoint  uint64 `json:"checkpoint" doc:"Last checkpoint that was applied."`
	LagMillis   int64  `json:"lagMillis"`
	Bytes       int64  `json:"bytes"`
}
