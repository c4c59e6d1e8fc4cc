package taskmanager

import (
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
)

// connectTasks connects the worker's tasks to all tasks of the job. inboxes is indexed by task,
// and is nil for remote ones.
func (s *startup) connectTasks(inboxes []*wire.Inbox[[]byte]) {
	w := s.worker
	if s.deploy.Trunks && len(inboxes) > 1 {
		mesh := exchange.NewMesh(w.attempt.Attempt, s.deploy.Places, inboxes, s.linkChannel)
		wants := &wantFilter{}
		for _, t := range w.tasks {
			t.exchange.Join(mesh)
			t.wants = wants
		}
		return
	}
	for _, t := range w.tasks {
		for to, inbox := range inboxes {
			t.exchange.Connect(to, s.linkChannel(t.scope.ID, to, inbox))
		}
	}
}

// linkChannel is an exchange.Link.
func (s *startup) linkChannel(from, to int, inbox *wire.Inbox[[]byte]) *wire.Inbox[[]byte] {
	switch {
	case s.config.Link != nil:
		return s.config.Link(s.worker.attempt, from, to, inbox)
	case s.worker.remote != nil:
		return s.worker.remote.Link(from, to, inbox)
	}
	return inbox
}

// receiveFrame handles one frame from the task's inbox.
func (t *task) receiveFrame(b []byte) error {
	frame, ok, err := t.exchange.Parse(b)
	if err != nil {
		return err
	}
	if !ok {
		t.scope.Stats.Stale.Add(1)
		return nil
	}
	t.scope.Worked = true
	switch frame.Kind {
	case wire.FrameBarrier:
		t.receiveBarrier(int(frame.From), frame.Barrier())
		return nil
	case wire.FrameStamped:
		t.sealIfBehind(frame.Barrier())
		t.scope.Changed()
	case wire.FrameData:
		t.scope.Changed()
	}
	return t.exchange.Receive(&frame, b)
}
