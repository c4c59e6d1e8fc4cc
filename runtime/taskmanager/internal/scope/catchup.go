package scope

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/loading"
)

// CatchUp is what the components of a task share about the start of an attempt; see loading.CatchUp.
type CatchUp struct {
	Active bool  // delayed messages and workflow deadlines wait
	Lost   int64 // milliseconds of downtime that the job has yet to make up for at the start

	// Missed is the time before which timers and records count as missed, in Unix milliseconds. It is
	// set only in a job whose timers do not wait, for Overdue.
	Missed  int64
	Overdue loading.Overdue

	// Alarms is the time up to which the catch-up waits for alarms that are not deadlines, such as the
	// one that resumes a workflow run after it has yielded.
	Alarms int64
	// Ordered is the event time up to which it waits for the messages of ordered functions.
	Ordered int64
}

// Awaits reports whether timers wait for the message with these extensions. A message has only one
// mark, so that of initial data or of a replay counts too.
func (c *CatchUp) Awaits(ext []byte) bool {
	return c.Active && functions.Ext(ext, functions.TagLoading) != nil
}

// Mark returns the extensions of a message that timers wait for. It does not modify ext.
func (c *CatchUp) Mark(ext []byte) []byte {
	if !c.Active || c.Awaits(ext) {
		return ext
	}
	return loading.Mark(slices.Clip(ext), loading.CatchUp)
}

// Inherit is Mark if timers wait for the message with the extensions cause.
func (c *CatchUp) Inherit(ext, cause []byte) []byte {
	if c.Awaits(cause) {
		return c.Mark(ext)
	}
	return ext
}
