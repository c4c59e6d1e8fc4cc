package inputlog

// Stop is the place at which a workflow's run has stopped, or one of its turns. It is a kind of
// unfinished work: if a replay gets further, that output is new.
type Stop struct {
	Subject
	Steps uint32 // those that the subject had made
	// Ended says that the run, or an update in the turn, has ended with an error. Otherwise the run's next
	// turn has failed, or the turn has not begun. Neither has had an effect.
	Ended    bool
	Followed bool // the run has made more steps in that turn, after the update's failure
}

// Subject is a run or a turn.
type Subject struct {
	Run  uint64 // 0 for the turn of a signal or an update
	Turn uint64 // identifies its event; 0 for the run itself
}

// These differ from the length of a message's identity, and of a call's token.
const (
	runStopBytes  = 8 + 4 + 1
	turnStopBytes = runStopBytes + 8
)

// The flags of a stored Stop.
const ended, followed = 1, 2

// NoteStop adds Unfinished or Finished for s.
func (b *Buffer) NoteStop(s Stop, kind Kind) {
	id := append(le.AppendUint32(le.AppendUint64(make([]byte, 0, turnStopBytes), s.Run), s.Steps), 0)
	if s.Ended {
		id[runStopBytes-1] = ended
	}
	if s.Followed {
		id[runStopBytes-1] |= followed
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
		if len(id) != runStopBytes && len(id) != turnStopBytes || id[runStopBytes-1] > ended|followed {
			continue
		}
		s := Stop{Subject{Run: le.Uint64(id)}, le.Uint32(id[8:]), id[runStopBytes-1]&ended != 0, id[runStopBytes-1]&followed != 0}
		if len(id) == turnStopBytes {
			s.Turn = le.Uint64(id[runStopBytes:])
		}
		if s.Steps >= stops[s.Subject].Steps {
			stops[s.Subject] = s
		}
	}
	return stops
}
