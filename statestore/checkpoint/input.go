package checkpoint

// keptInput lists the files of a job's input log; see runtime/internal/inputlog.
type keptInput struct {
	// Files are in order. Number is the last checkpoint in each, and Rest the size of its entries.
	Files []FileRef `json:"files,omitempty"`
	// From is the first checkpoint from which the log is complete, or 0 while no input is kept.
	From uint64 `json:"from,omitempty"`
	// Count includes the entries that have been dropped.
	Count int64 `json:"count,omitempty"`
}

// inputReplay is empty unless a replay is in progress.
type inputReplay struct {
	Files []FileRef `json:"files,omitempty"`
	// Cursors are inputlog.Cursors.
	Cursors map[string]int64 `json:"cursors,omitempty"`
}
