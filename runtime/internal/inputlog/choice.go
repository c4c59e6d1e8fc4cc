package inputlog

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/weir-run/weir/functions"
)

// Choice is what an operator has decided about a replay. A job's record stores it.
type Choice struct {
	Skips  []Skip `json:"skips,omitempty"`
	Failed bool   `json:"failed,omitempty"` // replays the requests that failed
	Quiet  bool   `json:"quiet,omitempty"`  // see Replay
	ByTime bool   `json:"byTime,omitempty"` // see Rounds
	Gap    bool   `json:"gap,omitempty"`    // accepts that input is missing
	// HoldsCalls makes the service calls of replayed input wait for a decision; see Manifest.Report.
	HoldsCalls bool `json:"holdsCalls,omitempty"`
	// Ingresses lists those whose records are replayed, and which then resume where they are.
	Ingresses []string `json:"ingresses,omitempty"`
}

// Skip selects the input that meets all of its conditions.
type Skip struct {
	After    uint64   `json:"after,omitempty"`    // a checkpoint
	Through  uint64   `json:"through,omitempty"`  // a checkpoint; 0 in the restore that introduces the Skip
	From     int64    `json:"from,omitempty"`     // Unix milliseconds
	Until    int64    `json:"until,omitempty"`    // likewise, exclusive
	Handlers []string `json:"handlers,omitempty"` // functions, or results of HandlerName
	Keys     []string `json:"keys,omitempty"`     // results of HashKey
}

// HashKey hides a key, which may be erased later.
func HashKey(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:16])
}

// HandlerName returns FUNCTION#HANDLER. The name of the default handler is empty.
func HandlerName(function functions.TypeName, handler []byte) string {
	return function.String() + "#" + string(handler)
}

// Matches reports whether s selects an entry.
func (s *Skip) Matches(e *Entry, names *functions.Dictionary) bool {
	if e.Checkpoint <= s.After || s.Through != 0 && e.Checkpoint > s.Through || e.Accepted < s.From || s.Until != 0 && e.Accepted >= s.Until {
		return false
	}
	return e.IsFor(func(id uint16, handler, key []byte) bool {
		function, key := functions.UserAddress(names.Functions[id], key)
		return (len(s.Keys) == 0 || slices.Contains(s.Keys, HashKey(key))) &&
			(len(s.Handlers) == 0 || slices.Contains(s.Handlers, function.String()) || slices.Contains(s.Handlers, HandlerName(function, handler)))
	})
}

// Note adds the items of Handlers and Keys that could select an entry to a set.
func (s *Skip) Note(e *Entry, names *functions.Dictionary, items map[string]bool) {
	e.IsFor(func(id uint16, handler, key []byte) bool {
		function, key := functions.UserAddress(names.Functions[id], key)
		items[function.String()], items[HandlerName(function, handler)] = true, true
		if len(s.Keys) > 0 {
			items[HashKey(key)] = true
		}
		return false
	})
}
