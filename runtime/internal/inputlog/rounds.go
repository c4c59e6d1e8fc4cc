package inputlog

// RoundMillis is the longest original time that one round covers. A shorter one keeps more of the order,
// and needs more checkpoints.
const RoundMillis = 200

// EndOfRound rounds a time up to a multiple of RoundMillis.
func EndOfRound(at int64) int64 { return (at + RoundMillis - 1) / RoundMillis * RoundMillis }

// Rounds divides the entries of a replay into rounds. All tasks finish one round before any begins the next.
//
// A client gets its answer after the checkpoint with its request, so whatever it does next is in a later
// checkpoint. A round therefore also ends after each checkpoint that has a request.
type Rounds struct {
	ByTime bool // only RoundMillis ends a round
	Count  int64

	current    int64
	period     int64  // of RoundMillis
	checkpoint uint64 // of the round's last request, or 0
}

// Next takes the next entry, and returns its round. That is about the Entry.Time of the round's first
// entry, and increases with each round.
func (r *Rounds) Next(e *Entry) int64 {
	period := e.Time() / RoundMillis
	if r.Count == 0 || period > r.period || r.checkpoint != 0 && e.Checkpoint != r.checkpoint {
		r.current, r.period, r.checkpoint = max(r.current+1, e.Time()), max(r.period, period), 0
		r.Count++
	}
	if e.Kind == Request && !r.ByTime {
		r.checkpoint = e.Checkpoint
	}
	return r.current
}
