package workflows_test

import (
	"bytes"
	"net/http"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/workflows"
	"github.com/weir-run/weir/sdk/abi"
)

// fixture has a workflow that sends "sent" to t/plain, calls the function that its input names, and
// returns the result.
type fixture struct {
	*effectstest.Task
	driver *workflows.Driver
}

func newFixture(t *testing.T) *fixture {
	code := &workflowguest.Guest{Body: func(r *workflowguest.Run) abi.Record {
		r.Step(workflowguest.Command(abi.RecordSend, "t/plain", "k", "sent"))
		return workflowguest.End(r.Do(workflowguest.Call(string(r.Start.Value), "k", "called")))
	}}
	module := runtimetest.Module{runtimetest.Workflow("t/flow", code.Activate), {Type: "t/plain"}}
	f := &fixture{Task: effectstest.New(t, tasktest.ScopeFor(t, module, functions.Module{Description: module.Description(), Time: time.Second}))}
	f.restart()
	return f
}

func (f *fixture) restart() {
	f.driver = workflows.New(f.Applier, guest.NewRunner(f.Applier, guest.Config{}))
}

// take returns the number of messages that the driver leaves in the batch.
func (f *fixture) take(messages ...functions.Message) int {
	b := effectstest.Fill(new(batch.Batch), messages...)
	f.Must(f.driver.Take(0, b))
	return b.Len
}

func TestARunContinuesFromItsStateAndRespondsToEveryStart(t *testing.T) {
	f, start := newFixture(t), effectstest.Request("run", "t/plain")
	f.take(start)
	sent := f.Expect("sent", "called")
	f.restart()
	f.Must(f.Answer(&sent[1], router.Answer{Status: http.StatusOK, Body: []byte("result")}))
	if left := f.take(append(f.Dequeue(), sent[0])...); left != 1 {
		t.Errorf("%d messages are left, want the one for t/plain", left)
	}
	f.Expect("200 result")
	f.take(start)
	f.Expect("200 result")
}

func TestAnInvalidStepPausesItsRunWithoutAnyEffectOfTheTurn(t *testing.T) {
	f, bad := newFixture(t), effectstest.Request("bad", "t/missing")
	f.take(bad, effectstest.Request("good", "t/plain"))
	if sent := f.Expect("sent", "called"); string(sent[0].SenderKey) != "good" {
		t.Errorf("the message is from %s", sent[0].SenderKey)
	}
	if status, err := f.driver.Read(&bad); err != nil || !bytes.Contains(status.Body, []byte(`"paused"`)) || f.Scope.PausedRuns != 1 {
		t.Errorf("got %s, %v and %d paused runs", status.Body, err, f.Scope.PausedRuns)
	}
}
