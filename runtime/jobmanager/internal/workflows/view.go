package workflows

import "time"

// WorkflowRuns is one page of runs, the most recently started first.
type WorkflowRuns struct {
	Checkpoint uint64          `json:"checkpoint" doc:"Checkpoint that the page was read from."`
	Age        float64         `json:"ageMillis" doc:"Milliseconds since the checkpoint was committed."`
	Workflows  []WorkflowCount `json:"workflows" doc:"The job's workflows with the numbers of their runs, regardless of the filters."`
	Total      int64           `json:"total" doc:"Number of runs that match the filters, on all pages."`
	Runs       []WorkflowRun   `json:"runs"`
	Cursor     string          `json:"cursor,omitempty" doc:"Requests the next page. Absent on the last page."`
}

// WorkflowCount counts the runs of a workflow.
type WorkflowCount struct {
	Workflow string           `json:"workflow"`
	Runs     map[string]int64 `json:"runs" doc:"Number of runs by status. A status without runs is absent."`
}

// WorkflowRun summarizes a run.
type WorkflowRun struct {
	Workflow string    `json:"workflow"`
	Key      string    `json:"key"`
	KeyBytes []byte    `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Version  int       `json:"version" doc:"Version of the workflow that the run uses."`
	Status   string    `json:"status" enum:"pending,running,paused,completed,failed,cancelled" doc:"A pending run has received signals but has not started."`
	Started  time.Time `json:"started"`
	Updated  time.Time `json:"updated" doc:"Time of the last change. For a finished run, when it ended."`

	Module      string `json:"module,omitempty" doc:"Digest of the module that the run is on. Absent before its first step, and for a current module of edition 1 or 2."`
	EarlierCode bool   `json:"earlierCode,omitempty" doc:"True if that module is not the current one. With compatibility 0.6.0, the run stays on it until it is moved. Otherwise it moves at its next event if the current code can replay it."`

	Cancelling   bool           `json:"cancelling,omitempty" doc:"True if the run was asked to cancel and has not ended yet."`
	Error        string         `json:"error,omitempty" doc:"Why the run has failed, is paused or is retrying."`
	Attempts     int            `json:"attempts,omitempty" doc:"Consecutive failures of the run's code."`
	Generation   int            `json:"generation,omitempty" doc:"Number of times that the run has continued as new."`
	Resets       int            `json:"resets,omitempty" doc:"Number of times that the run was reset or restarted."`
	Duplicates   int            `json:"duplicateStarts,omitempty" doc:"Number of later starts that found this run and started nothing."`
	Conflicts    int            `json:"conflictingStarts,omitempty" doc:"Number of duplicate starts whose input differed, and was ignored."`
	Unread       int            `json:"unreadSignals,omitempty" doc:"Number of signals that no step has received."`
	StepCount    int            `json:"stepCount"`
	JournalBytes int64          `json:"journalBytes"`
	Waiting      []WorkflowStep `json:"waiting" doc:"The first 8 open steps, without their values."`
}

// WorkflowRunDetail is a run with its steps.
type WorkflowRunDetail struct {
	WorkflowRun
	Checkpoint   uint64           `json:"checkpoint"`
	Namespace    string           `json:"-"` // of the job
	CancelReason string           `json:"cancelReason,omitempty"`
	Where        string           `json:"where,omitempty" doc:"Location of the error in the workflow's source code, if known."`
	Input        *WorkflowValue   `json:"input,omitempty"`
	Result       *WorkflowValue   `json:"result,omitempty"`
	Steps        []WorkflowStep   `json:"steps"`
	Signals      []WorkflowSignal `json:"signals" doc:"Signals that have arrived and that no step has received yet."`
}

// WorkflowStep is one step of a run.
type WorkflowStep struct {
	Number   int       `json:"number"`
	Kind     string    `json:"kind" enum:"call,child,request,read,sleep,condition,signal,handler,update,send,emit" doc:"A handler or update step registers a handler for signals or updates. A read waits for a part of a streamed response, and is not listed after it has completed."`
	Target   string    `json:"target,omitempty" doc:"Name of the function, workflow, service, signal or egress."`
	Key      string    `json:"key,omitempty" doc:"Key of the target, or the path of a request."`
	KeyBytes []byte    `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Status   string    `json:"status" enum:"waiting,completed,failed,cancelled,abandoned,refused,unknown" doc:"An abandoned step lost a race, or was open when the run ended. A refused step did not run, because the run was cancelled or had failed. An unknown step may have taken effect."`
	Started  time.Time `json:"started"`
	Ended    time.Time `json:"ended,omitzero"`
	Due      time.Time `json:"due,omitzero" doc:"When a sleep ends, or a request is retried."`
	Code     int       `json:"code,omitempty" doc:"HTTP status of the result."`
	Error    string    `json:"error,omitempty"`

	Attempts  int    `json:"attempts,omitempty" doc:"Failed attempts of a request that is being retried. Absent in a list of runs."`
	LastError string `json:"lastError,omitempty" doc:"Why the last of those attempts failed."`

	Input          *WorkflowValue `json:"input,omitempty" doc:"The value sent. The body of a request needs the deployer role."`
	Truncated      bool           `json:"inputTruncated,omitempty" doc:"True if the journal has only the start of the input."`
	IdempotencyKey string         `json:"idempotencyKey,omitempty" doc:"The Idempotency-Key of a request."`
	Received       int            `json:"received,omitempty" doc:"Number of signals or updates that a handler has received. The result is the latest. For a request, the number of parts in its result."`
	Result         *WorkflowValue `json:"result,omitempty"`
}

// WorkflowSignal is a signal that a run has not received yet.
type WorkflowSignal struct {
	Name  string         `json:"name"`
	Time  time.Time      `json:"time"`
	Value *WorkflowValue `json:"value,omitempty"`
}

// WorkflowValue is a payload. At most one field is set.
type WorkflowValue struct {
	Text  string `json:"text,omitempty" doc:"The value, if it is valid UTF-8."`
	Bytes []byte `json:"bytes,omitempty" doc:"The value in base64, otherwise."`
}

// ResumedRuns is the result of resuming all paused runs of a workflow.
type ResumedRuns struct {
	Resumed int `json:"resumed" doc:"Number of runs resumed, including those that paused again."`
	Paused  int `json:"paused" doc:"Number of runs that paused again at once."`
	Stayed  int `json:"stayed,omitempty" doc:"Number of the resumed runs that are still on earlier code."`
}

// RepairedRuns is the result of a restart, reset, move or purge.
type RepairedRuns struct {
	DryRun     bool          `json:"dryRun,omitempty"`
	Checkpoint uint64        `json:"checkpoint" doc:"Checkpoint from which the runs were selected and their effects listed."`
	Repaired   int           `json:"repaired" doc:"Number of runs that were changed, or would be."`
	Refused    int           `json:"refused" doc:"Number of selected runs that cannot be changed."`
	Runs       []RepairedRun `json:"runs" doc:"Up to 100 of the runs, the refused ones first."`

	PendingStarts int64 `json:"pendingStarts,omitempty" doc:"After a purge, the queued messages that would start runs with the selected key or prefix. A purge leaves them."`
}

// RepairedRun describes the repair of one run.
type RepairedRun struct {
	Key       string           `json:"key"`
	KeyBytes  []byte           `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Status    string           `json:"status" doc:"Status before the repair."`
	Refusal   string           `json:"refusal,omitempty" doc:"Why the run cannot be changed."`
	Discarded int              `json:"discardedSteps"`
	Signals   int              `json:"signals" doc:"Number of signals and updates that the run receives again, or of unread ones that a purge deletes."`
	Effects   []RepeatedEffect `json:"effects" doc:"The discarded steps that acted outside the run, without their values."`
	Notes     []string         `json:"notes,omitempty"`

	warning string // also the first note; such runs are listed before the others
}

// RepeatedEffect is a discarded step, and what happens if the code makes it again.
type RepeatedEffect struct {
	WorkflowStep
	Repeat string `json:"repeat" enum:"again,same-key,new-key,join" doc:"If the code makes the step again, it takes effect again, has the same or a new Idempotency-Key, or joins the existing child."`
}
