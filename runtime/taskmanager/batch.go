package taskmanager

// process runs at most one full batch per module: timers first, then what the mailbox has.
func (t *task) process() error {
	if err := t.overrun(); err != nil || t.held() {
		return err
	}
	t.executor.Reset()
	if err := t.sendDue(); err != nil {
		return err
	}
	t.scope.Worked = t.queue.Release(t.scope.Steady) || t.scope.Worked
	control, err := t.executor.RunQueued()
	if err != nil {
		return err
	}
	if err := t.serveControl(control); err != nil {
		return err
	}
	t.executor.Recycle()
	return nil
}

// mostOutput is how much output may wait for an epoch or a broker before no message is run any more: above what holds ingresses and calls back. Those that wait on disk, or
// that functions send one another for ever, would else fill the memory with it.
const mostOutput = 2 * callLimit

// held tells that no message is to be run.
func (t *task) held() bool {
	return t.spill.Stalled() || t.account.InvocationsPaused() || t.output.RecordBytes() > mostOutput
}
