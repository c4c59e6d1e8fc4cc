// Package messageplan has the requests and results with which the API shows and drops a job's pending
// messages.
package messageplan

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// The statuses of a pending message.
const (
	Queued  = "queued"
	Waiting = "waiting"
	Delayed = "delayed"
)

// Selection selects the messages that match all of its set fields.
type Selection struct {
	Function string `query:"function" doc:"Only messages for this function or workflow type."`
	Handler  string `query:"handler" doc:"Only messages for this named handler."`
	Key      string `query:"key" doc:"Only messages for this key."`
	Prefix   string `query:"prefix" doc:"Only messages for keys with this prefix."`
	Starts   bool   `query:"starts" doc:"Only messages that would start a workflow run."`
	Delayed  bool   `query:"delayed" doc:"Only delayed messages that are not due yet. Without it, a drop leaves them."`
}

// String describes the selection for events and the audit log. It omits keys, which may be personal data.
func (s Selection) String() string {
	var parts []string
	add := func(set bool, text string) {
		if set {
			parts = append(parts, text)
		}
	}
	add(s.Function != "", fmt.Sprintf("function %.200q", s.Function))
	add(s.Handler != "", fmt.Sprintf("handler %.200q", s.Handler))
	add(s.Key != "", "one key")
	add(s.Prefix != "", "keys with a prefix")
	add(s.Starts, "starts")
	add(s.Delayed, "delayed")
	return cmp.Or(strings.Join(parts, ", "), "all")
}

// Drop is a request to drop messages.
type Drop struct {
	Selection
	All    bool // confirms an empty selection
	DryRun bool
	By     string
}

// PendingMessages describes the selected messages of one checkpoint.
type PendingMessages struct {
	Checkpoint uint64           `json:"checkpoint" doc:"Checkpoint that was read, or that has committed the drop."`
	Age        float64          `json:"ageMillis" doc:"Milliseconds since the checkpoint was committed. It is 0 in the result of a drop."`
	Messages   int64            `json:"messages" doc:"Number of selected messages."`
	Bytes      int64            `json:"bytes" doc:"Their size. The storage quota counts a queued message up to 4 times."`
	Droppable  int64            `json:"droppable" doc:"How many of them can be dropped. In the result of a drop, how many were."`
	Awaited    int64            `json:"awaited" doc:"How many of the droppable ones a request, a workflow run or another job may wait for."`
	Dropped    bool             `json:"dropped,omitempty" doc:"True if a drop has changed the job."`
	Targets    []PendingTarget  `json:"targets" doc:"The counts by target, the largest first."`
	Items      []PendingMessage `json:"items,omitempty" doc:"The first messages, up to the limit: queued ones in the order of each task, and then stored ones."`
}

// PendingClass is what the messages of one count have in common.
type PendingClass struct {
	Function string `json:"function" doc:"Receiving function or workflow type."`
	Handler  string `json:"handler,omitempty" doc:"Named handler. If a job has over 1,000 counts, further handlers are counted as *."`
	Kind     string `json:"kind" doc:"message, request, record, start or signal, which can be dropped; or result, cancellation, firing, timer, redrive or internal."`
	Status   string `json:"status" enum:"queued,waiting,delayed" doc:"A waiting message waits for the watermark of an ordered function."`
	Kept     bool   `json:"kept,omitempty" doc:"True if a drop leaves these messages."`
}

// PendingTarget counts the messages of one class.
type PendingTarget struct {
	PendingClass
	Messages int64 `json:"messages"`
	Bytes    int64 `json:"bytes"`
}

// PendingMessage is one message of a list.
type PendingMessage struct {
	PendingClass
	Key        string     `json:"key"`
	KeyBytes   []byte     `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Sender     string     `json:"sender,omitempty" doc:"Type of the function that sent it."`
	Time       time.Time  `json:"time" doc:"Event time."`
	Due        *time.Time `json:"due,omitempty" doc:"When a delayed message is due."`
	Attempts   int        `json:"attempts,omitempty" doc:"Failed attempts so far."`
	Size       int        `json:"size" doc:"Bytes of the whole value."`
	Value      string     `json:"value,omitempty" doc:"Up to 1,024 bytes from the start of the value, if it is valid UTF-8."`
	ValueBytes []byte     `json:"valueBytes,omitempty" doc:"The same in base64, otherwise."`
}
