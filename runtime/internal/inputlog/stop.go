package inputlog

// Stop is the place at which a workflow's run, or one of its updates, has failed. It is a kind of
// unfinished work: if a replay gets further, that output is new.
type Stop struct {
	Subject
	Steps uint32 // those that the subject had made
	Ended bool   // the run has ended with an error; otherwise its next turn has failed, and has had no effect
}

// Subject is what has failed.
type Subject struct {
	Run  uint64
	Turn uint64 // the turn in which an update has failed, or 0 for the run itself
}

// These differ from the length of a message's identity, and of a call's token.
const (
	runStopBytes  = 8 + 4 + 1
	turnStopBytes = runStopBytes + 8
)

// NoteStop adds Unfinished or Finished for s.
func (b *Buffer) NoteStop(s Stop, kind Kind) {
	id := append(le.AppendUint32(le.AppendUint64(make([]byte, 0, turnStopBytes), s.Run), s.Steps), 0)
	if s.Ended {
		id[runStopBytes-1] = 1
	}
	if s.Turn != 0 {
		id = le.AppendUint64(id, s.Turn)
	}
	b.NoteID(id, kind)
}

// Stops returns the furthest Stop of each Subject in a list of unfinished work.
func Stops(unfinished [][]byte) map[Subject]Stop {
	stops := map[Subject]Stop{}
	for _, id := range unfinished {
		if len(id) != runStopBytes && len(id) != turnStopBytes || id[runStopBytes-1] > 1 {
			continue
		}
		s := Stop{Subject{Run: le.Uint64(id)}, le.Uint32(id[8:]), id[runStopBytes-1] == 1}
		if len(id) == turnStopBytes {
			s.Turn = le.Uint64(id[runStopBytes:])
		}
		if s.Steps >= stops[s.Subject].Steps {
			stops[s.Subject] = s
		}
	}
	return stops
}
