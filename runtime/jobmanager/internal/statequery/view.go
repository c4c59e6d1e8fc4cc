package statequery

// StateCounts reports how much state a job has in a checkpoint.
type StateCounts struct {
	Checkpoint uint64          `json:"checkpoint"`
	Age        float64         `json:"ageMillis" doc:"milliseconds since that checkpoint was committed"`
	Functions  []FunctionCount `json:"functions" doc:"those that declare states, also of versions before"`
}

// FunctionCount reports how much state a function has.
type FunctionCount struct {
	Function string `json:"function"`
	Keys     int64  `json:"keys"`
	Values   int64  `json:"values" doc:"one per key and state"`
	Bytes    int64  `json:"bytes" doc:"of keys and values"`
}

// KeyRange selects keys of a function.
type KeyRange struct {
	At     string // checkpoint number or savepoint name; empty for the latest checkpoint
	Prefix string
	After  string // exclusive start key; empty for the first page
	Limit  int    // maximum number of keys
	Values bool   // include the values
}

// KeyPage is one page of a function's keys, ordered by key group.
type KeyPage struct {
	Function   string    `json:"function"`
	Checkpoint uint64    `json:"checkpoint" doc:"that the page shows"`
	Age        float64   `json:"ageMillis" doc:"milliseconds since that checkpoint was committed"`
	Keys       []KeyView `json:"keys"`
	More       bool      `json:"more" doc:"others may follow: next asks for them"`
	Next       string    `json:"next,omitempty" doc:"path of the request for the next page"`
	Last       string    `json:"-"` // After of the next page
}

// KeyView is a key with its state.
type KeyView struct {
	Key    string         `json:"key"`
	Bytes  []byte         `json:"keyBytes,omitempty" doc:"the key in base64, where it is no text (UTF-8)"`
	States map[string]any `json:"states,omitempty" doc:"by name; as of a single key"`
}

// StateValue is one named state. Value is JSON for int64, string and json, and base64 otherwise.
type StateValue struct {
	Name    string `json:"name"`
	Type    string `json:"type"`
	Present bool   `json:"present"`
	Value   any    `json:"value,omitempty"`
	Stored  []byte `json:"-"` // the bytes that a function reads
}

// ValueDiff is a value that differs between two checkpoints.
type ValueDiff struct {
	Function string `json:"function"`
	KeyView
	State  string `json:"state"`
	Before any    `json:"before,omitempty" doc:"absent: it was added"`
	After  any    `json:"after,omitempty" doc:"absent: it was removed"`
}

// CheckpointDiff summarizes the differences between two checkpoints.
type CheckpointDiff struct {
	From   uint64      `json:"from"`
	To     uint64      `json:"to"`
	States []StateDiff `json:"states"`
}

// StateDiff summarizes the differences in one state.
type StateDiff struct {
	Function string `json:"function" doc:"empty: state of the platform's own, which are answers that are kept for an Idempotency-Key, and delayed messages"`
	State    string `json:"state"`
	Added    int64  `json:"added" doc:"values that only the second has"`
	Changed  int64  `json:"changed"`
	Removed  int64  `json:"removed" doc:"values that only the first has"`
	Same     int64  `json:"same"`
	Bytes    int64  `json:"bytes" doc:"by which the values grew"`
}

// ValueForm is the media type in which a state value is given.
type ValueForm string

const (
	FormStored ValueForm = "application/octet-stream" // the bytes that a function reads
	FormText   ValueForm = "text/plain"               // as weir state get prints it
	FormJSON   ValueForm = "application/json"         // as the API returns it
)
