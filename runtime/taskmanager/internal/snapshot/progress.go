package snapshot

import "github.com/weir-run/weir/runtime/internal/wire"

// progress merges the tasks' progress in event time. It returns nil if they report none.
func (e *Epoch) progress() *wire.Progress {
	all := wire.NewProgress()
	for _, s := range e.Snapshots {
		if s.Progress == nil {
			return nil
		}
		all.Add(s.Progress)
	}
	for _, s := range e.carried {
		if s.Progress != nil {
			all.Late += s.Progress.Late
			all.Outliers += s.Progress.Outliers
		}
	}
	return all
}
