package snapshot

import "github.com/weir-run/weir/runtime/internal/wire"

// quiet returns what would wake the job if it slept after this epoch, or nil if it must not sleep.
func (e *Epoch) quiet() *wire.Quiet {
	var all *wire.Quiet
	for _, s := range e.Snapshots {
		if s.Quiet == nil || len(s.Mailbox)+len(s.Recorded)+len(s.Queued) > 0 {
			return nil
		}
		if all == nil {
			all = &wire.Quiet{}
		}
		if all.Add(s.Quiet); s.Final {
			all.Positions = append(all.Positions, s.Positions...)
		}
	}
	return all
}
