package taskmanager

// A job whose ingresses are all bounded ends by itself. Each task says at its seal whether its ingresses are done and
// nothing waits in it; when every task says so of one epoch, nothing is left in the job, for a snapshot is a consistent
// cut and to have no work and nothing in flight is a stable property (Chandy and Lamport, 1985, section 4).

// idle says that nothing of the task waits to be done: its ingresses have ended, and no message is in the snapshot, nor a delayed
// one in the state.
func (s *snapshot) idle() bool {
	return s.done && !s.delayed && len(s.mailbox) == 0 && len(s.recorded) == 0 && len(s.queued) == 0
}

// idle says that no task of this worker has anything left to do.
func (e *epoch) idle() bool {
	for _, s := range e.snapshots {
		if !s.idle() {
			return false
		}
	}
	return true
}
