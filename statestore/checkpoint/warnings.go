package checkpoint

import (
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
)

// These limits keep manifests small, because each one repeats the job's warnings.
const (
	MaxWarnings         = 20
	maxWarningNameBytes = 120
	maxWarningTextBytes = 600
)

// Warning is the latest occurrence of a warning that a task has raised.
type Warning struct {
	functions.Warning
	Checkpoint uint64    `json:"checkpoint,omitempty"` // that committed it
	Time       time.Time `json:"time,omitzero"`        // of that checkpoint
}

// Warnings has one entry for each code and subject, the most recent last. Manifests share the list,
// so it must not be modified.
type Warnings []Warning

// With returns a copy of the list that ends with w. A full list loses the oldest warning of its most
// frequent code, so that one kind of problem cannot hide another.
func (list Warnings) With(w Warning) Warnings {
	w.Code, w.Subject = shorten(w.Code, maxWarningNameBytes), shorten(w.Subject, maxWarningNameBytes)
	w.Text = shorten(w.Text, maxWarningTextBytes)
	next := slices.DeleteFunc(slices.Clone(list), func(old Warning) bool { return old.Code == w.Code && old.Subject == w.Subject })
	next = append(next, w)
	if len(next) <= MaxWarnings {
		return next
	}
	counts, most := map[string]int{}, 0
	for i := range next {
		counts[next[i].Code]++
		most = max(most, counts[next[i].Code])
	}
	oldest := slices.IndexFunc(next, func(old Warning) bool { return counts[old.Code] == most })
	return slices.Delete(next, oldest, oldest+1)
}

// shorten returns valid UTF-8 of at most limit bytes.
func shorten(text string, limit int) string {
	text = strings.ToValidUTF8(text, "?")
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len("…")], "") + "…"
}
