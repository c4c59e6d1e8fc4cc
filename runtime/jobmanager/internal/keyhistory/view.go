package keyhistory

import (
	"time"

	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// KeyHistory has the last invocations of a key, as of a checkpoint.
type KeyHistory struct {
	wire.KeyAddress
	Checkpoint    uint64         `json:"checkpoint"`
	Age           float64        `json:"ageMillis" doc:"Milliseconds since the checkpoint was committed."`
	Recording     bool           `json:"recording" doc:"True if the function has history. Otherwise entries remain until they expire."`
	Setup         string         `json:"setup,omitempty" doc:"The lines of module.yaml that turn history on, if it is off."`
	Unsupported   string         `json:"unsupported,omitempty" doc:"Why the function cannot have history."`
	ValuesHidden  bool           `json:"valuesHidden,omitempty" doc:"True if the caller lacks the role deployer. Values then have only a size, and there are no logs, tokens or error texts."`
	CompleteSince time.Time      `json:"completeSince,omitzero" doc:"No entry is missing after this time. Absent if there are no entries, or the latest ones may be missing."`
	Entries       []HistoryEntry `json:"entries" doc:"Oldest first."`
	Namespace     string         `json:"-"` // of the job
}

// HistoryEntry is an invocation, a gap, or a change of the key outside an invocation.
type HistoryEntry struct {
	Kind       string           `json:"kind" enum:"invocation,gap,edit,import,key-restore,job-restore"`
	Time       time.Time        `json:"time" doc:"For a gap, the time of the next entry, or else of the checkpoint."`
	Invocation *wire.Invocation `json:"invocation,omitempty" doc:"It has only the states that changed, and its checkpoint is 0."`
	Outcome    string           `json:"outcome,omitempty" enum:"succeeded,failed,refused" doc:"Of an invocation."`
	Version    uint64           `json:"version,omitempty" doc:"Version of the job. It does not identify the code of a remote function."`
	Count      uint64           `json:"count,omitempty" doc:"Failed attempts of the message, or entries that a gap lacks, if that is known."`
	LastTime   time.Time        `json:"lastTime,omitzero" doc:"Time of the last of several failed attempts, which is the one shown."`
	Replayed   bool             `json:"replayed,omitempty" doc:"True if the invocation ran in the replay of a restore."`
	Cut        bool             `json:"cut,omitempty" doc:"True if the size limit has removed a part of the invocation."`
	Text       string           `json:"text,omitempty" doc:"Describes an entry that is not an invocation."`
	Undo       uint64           `json:"undo,omitempty" doc:"Restore point with the history that a restore of the job has rewound. Pass it as at."`
}

// HideValues removes everything that needs the role deployer.
func (h *KeyHistory) HideValues() {
	h.ValuesHidden = true
	for _, e := range h.Entries {
		in := e.Invocation
		if in == nil {
			continue
		}
		hidden := history.Entry{Invocation: *in}
		hidden.EachPayload(func(p *wire.Payload) { *p = wire.Payload{Size: p.Size} })
		for i := range hidden.Effects {
			hidden.Effects[i].Token = ""
		}
		hidden.Logs = []wire.InvocationLog{}
		if hidden.Error != "" {
			hidden.Error = "the error text needs the role deployer"
		}
		*in = hidden.Invocation
	}
}
