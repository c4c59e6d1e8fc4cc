package taskmanager

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
)

// TestCallsSendNoLoadThroughTheMailbox holds for calls, and reads of state, beside more records than the task can run.
func TestCallsSendNoLoadThroughTheMailbox(t *testing.T) {
	task := benchTask(t, functions.AtLeastOnce)
	for task.scope.Stats.In.Load() < ingress.PollRecords { // the first polls are smaller
		keepWaiting(t, task, 1)
	}
	task.scope.Stats.In.Store(0)
	const rounds = 10
	for range rounds {
		keepWaiting(t, task, 1)
	}
	if task.queue.Bytes() > 0 {
		t.Errorf("%d bytes wait in the mailbox behind the last call", task.queue.Bytes())
	}
	if in := task.scope.Stats.In.Load(); in != rounds*ingress.PollRecords {
		t.Errorf("%d records came beside %d calls, want %d", in, rounds, rounds*ingress.PollRecords)
	}
}

// TestManyCallsSendTheLoadThroughTheMailboxOnlyOnce holds when they are more than one batch takes.
func TestManyCallsSendTheLoadThroughTheMailboxOnlyOnce(t *testing.T) {
	task := benchTask(t, functions.AtLeastOnce)
	keepWaiting(t, task, 3*batch.MaxMessages)
	keepWaiting(t, task, 0)
	keepWaiting(t, task, 0)
	if task.queue.Bytes() > 0 {
		t.Errorf("%d bytes wait in the mailbox three turns after the calls", task.queue.Bytes())
	}
}

// TestRecordsComeBesideMessagesWithoutEnd holds for functions that send to one another for ever, also where a quota has the task poll
// little at a time.
func TestRecordsComeBesideMessagesWithoutEnd(t *testing.T) {
	task := benchTask(t, functions.AtLeastOnce)
	task.worker.gateway.tenant.SetQuota(0, &functions.Quota{State: 1 << 40})
	const rounds = 1000
	for range rounds {
		keepWaiting(t, task, 2*batch.MaxMessages)
	}
	if in := task.scope.Stats.In.Load(); in < rounds*batch.MaxMessages/2 {
		t.Errorf("%d records came in %d turns", in, rounds)
	}
}

// keepWaiting makes one turn with at least n messages in the mailbox.
func keepWaiting(t *testing.T, task *testTask, n int) {
	t.Helper()
	m := functions.Message{Target: task.scope.Plan.IDs[benchCounter.String()], Sender: functions.NoSender, Kind: functions.KindSend, Key: []byte("key"), Value: []byte("1")}
	for task.queue.Bytes() < n*m.Size() {
		task.queue.Append(&m)
	}
	if err := task.turn(); err != nil {
		t.Fatal(err)
	}
}
