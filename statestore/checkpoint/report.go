package checkpoint

// restoreReport describes the report of the last replay; see runtime/internal/stored/report. Its times
// are in Unix milliseconds.
type restoreReport struct {
	// Time is that of the restore, or 0 if there is no report.
	Time int64 `json:"time,omitempty"`
	// Point is the restore point to which the job returned, and Undo has the state that it replaced.
	// Both are 0 in another job.
	Point uint64 `json:"point,omitempty"`
	Undo  uint64 `json:"undo,omitempty"`
	// HoldsCalls is true if the calls of replayed input need a decision while the report is open.
	HoldsCalls bool `json:"holdsCalls,omitempty"`
	// Backup is when the state was captured, and Resumed when an operator confirmed the restore, if the
	// job is from a backup. They and HoldsFor are set without a report if the job only calls other jobs
	// that may hold calls.
	Backup  int64 `json:"backup,omitempty"`
	Resumed int64 `json:"resumed,omitempty"`
	// HoldsFor is for how many milliseconds after Manifest.RanAt the calls of replayed input may repeat
	// those of the original. It starts at the age of the backup, falls while timers can fire, and then
	// becomes negative. Without a backup, it is 0.
	HoldsFor int64 `json:"holdsFor,omitempty"`
	// Rewound is the age of the point in milliseconds. The work that follows a held call can take that
	// long to repeat what it did before the restore.
	Rewound int64 `json:"rewound,omitempty"`
	// RepeatedOutput is "skip" or "publish". It also applies to the work that the point has from an
	// earlier replay. Only a restore to a point sets it, and none of 0.6.0.
	RepeatedOutput string `json:"repeatedOutput,omitempty"`
	// Rereads is true if an operator has set offsets back, and the job has kept its state. Until their
	// replay has ended, any record of those ingresses may have been processed before.
	Rereads bool `json:"rereads,omitempty"`
	// Stuck is true if the replay ended before it had read all records again. Later attempts cannot tell
	// those records from new ones.
	Stuck bool `json:"stuck,omitempty"`
	// Counts has the number of differences by kind, including those that are not listed.
	Counts map[string]int64 `json:"counts,omitempty"`
	// Acknowledged and Expires are 0 until an operator acknowledges the report.
	Acknowledged int64 `json:"acknowledged,omitempty"`
	Expires      int64 `json:"expires,omitempty"`
}

// Open reports whether there is a report that is not acknowledged.
func (r *restoreReport) Open() bool { return r.Time != 0 && r.Acknowledged == 0 }

// Matters reports whether the report has differences or holds calls.
func (r *restoreReport) Matters() bool {
	return len(r.Counts) > 0 || r.Holding() || r.Rereads && r.HoldsCalls
}

// Holding reports whether the calls of replayed input still need a decision.
func (r *restoreReport) Holding() bool { return r.HoldsCalls && (r.Open() || r.HoldsFor > 0) }
