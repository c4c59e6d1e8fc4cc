package inputlog

// Stop is the place at which a workflow's run has failed. It is a kind of unfinished work: if a replay
// takes the run further, that output is new.
type Stop struct {
	Run   uint64
	Steps uint32 // those that it had made
	Ended bool   // the run has ended with an error; otherwise its next turn has failed, and has had no effect
}

// stopBytes differs from the length of a message's identity, and of a call's token.
const stopBytes = 8 + 4 + 1

// NoteStop adds Unfinished or Finished for s.
func (b *Buffer) NoteStop(s Stop, kind Kind) {
	id := append(le.AppendUint32(le.AppendUint64(make([]byte, 0, stopBytes), s.Run), s.Steps), 0)
	if s.Ended {
		id[stopBytes-1] = 1
	}
	b.NoteID(id, kind)
}

// Stops returns the furthest Stop of each run in a list of unfinished work, by the run's ID.
func Stops(unfinished [][]byte) map[uint64]Stop {
	stops := map[uint64]Stop{}
	for _, id := range unfinished {
		if len(id) != stopBytes || id[stopBytes-1] > 1 {
			continue
		}
		if s := (Stop{le.Uint64(id), le.Uint32(id[8:]), id[stopBytes-1] == 1}); s.Steps >= stops[s.Run].Steps {
			stops[s.Run] = s
		}
	}
	return stops
}
