package snapshot

import "github.com/weir-run/weir/statestore/checkpoint"

// Letters returns the dead-letter counts of the tasks' key groups at the end of the epoch.
func (e *Epoch) Letters() (counts []checkpoint.LetterCount) {
	for _, s := range e.Snapshots {
		counts = append(counts, s.Output.Letters...)
	}
	return counts
}
