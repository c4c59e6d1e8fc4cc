package checkpoint

import (
	"time"

	"github.com/weir-run/weir/functions"
)

// LetterCount counts the dead letters of one key group that are neither redriven nor deleted. It
// summarizes the keyed state, so that a job can be described without reading that.
type LetterCount struct {
	Group  functions.KeyGroup `json:"group"`
	Topic  int64              `json:"topic,omitempty"`  // letters in Kafka topics
	Stored int64              `json:"stored,omitempty"` // letters in the key group's state
	Bytes  int64              `json:"bytes,omitempty"`  // size of the stored letters
	// Late and LateBytes count the late records that are kept. Stored and Bytes exclude them.
	Late      int64 `json:"late,omitempty"`
	LateBytes int64 `json:"lateBytes,omitempty"`
	// Marked means that the state has information that a list of the topics' letters needs.
	Marked bool `json:"marked,omitempty"`
}

// Period is a time in which a job had its name. Dead letters of earlier releases have only that
// name, so their time decides which job they belong to.
type Period struct {
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
}

// Contains reports whether a time, with the precision of a Kafka timestamp, is in the period.
func (p Period) Contains(t time.Time) bool {
	return !t.Before(p.From.Truncate(time.Millisecond)) && !t.After(p.To)
}

// PeriodsFor returns the periods whose dead letters a job inherits if it starts from the savepoint.
func (s *Savepoint) PeriodsFor(job *functions.Job) []Period {
	switch {
	case job.Name != s.Job || job.Namespace != s.Spec().Namespace:
		return nil
	case s.Periods == nil: // of an earlier release, in which the job saw all letters with its name
		return []Period{{To: s.Time}}
	}
	return s.Periods
}
