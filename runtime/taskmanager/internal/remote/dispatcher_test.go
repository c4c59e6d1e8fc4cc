package remote_test

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/remote"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
)

// fixture is a task whose endpoint responds when the test says so.
type fixture struct {
	*effectstest.Task
	dispatcher *remote.Dispatcher
	wake       chan struct{}
	responses  chan string // "" is an outage
}

func (f *fixture) Close() { close(f.responses) }

func (f *fixture) Post(string, []byte) ([]byte, error) {
	if response := <-f.responses; response != "" {
		return []byte(response), nil
	}
	return nil, statefun.ErrUnavailable
}

// start returns a fixture with a call in flight, for n requests to one address.
func start(t *testing.T, n int, changes ...func(*functions.Job)) *fixture {
	module := functions.Module{File: "t/*", Endpoints: []functions.Endpoint{{
		Functions: functions.TypeName{Namespace: "t", Name: "f"}, Connections: 1, MaxBytes: 1 << 20, Retry: &functions.Retry{Attempts: 1},
	}}}
	module.DescribeRemote()
	f := &fixture{Task: effectstest.New(t, tasktest.ScopeFor(t, nil, module, changes...)), wake: make(chan struct{}, 1), responses: make(chan string)}
	var err error
	f.dispatcher, err = remote.New(f.Applier, func(string, *functions.Endpoint) (remote.Client, error) { return f, nil }, f.wake)
	f.Must(err)
	t.Cleanup(f.dispatcher.Close)
	f.Must(f.dispatcher.Run(effectstest.Fill(new(batch.Batch), slices.Repeat([]functions.Message{effectstest.Request("f/k", "v")}, n)...)))
	f.Must(f.dispatcher.Turn())
	return f
}

func (f *fixture) respond(response string) {
	f.responses <- response
	<-f.wake
	f.Must(f.dispatcher.Turn())
}

// field encodes a length-delimited Protobuf field.
func field(number uint64, value string) string {
	return string(binary.AppendUvarint(binary.AppendUvarint(nil, number<<3|2), uint64(len(value)))) + value
}

// sending returns a response with a message for each function of the namespace t.
func sending(names ...string) (result string) {
	for _, name := range names {
		result += field(2, field(1, field(1, "t")+field(2, name)+field(3, "k"))+field(2, field(3, "to "+name)))
	}
	return field(100, result)
}

func TestAResponseAppliesOnceAndAnswersAllRequestsOfItsCall(t *testing.T) {
	f := start(t, 3)
	f.Expect()
	f.respond(sending("f"))
	f.Expect("to f", "204", "204", "204")
}

func TestAnInvalidResponseHasNoEffectAndFailsOnlyOneMessage(t *testing.T) {
	f := start(t, 2)
	f.respond(sending("f", "missing"))
	f.Expect()
	f.respond(sending("f", "missing"))
	f.Expect("500")
	f.respond(sending("f"))
	f.Expect("to f", "204")
}

func TestAnOutageUsesNoAttemptAndKeepsTheMessageInSnapshots(t *testing.T) {
	f := start(t, 1)
	f.respond("")
	f.Expect()
	if len(f.dispatcher.Capture()) == 0 || f.dispatcher.Delay() == "" {
		t.Error("the message or the outage is not reported")
	}
	f.Scope.Steady += 1000
	f.Must(f.dispatcher.Turn())
	f.respond(sending())
	f.Expect("204")
}

func TestMessagesRunAloneIfTheirIdentityCanReachAService(t *testing.T) {
	f := start(t, 1)
	f.Scope.Secret, f.Scope.Plan.Job.Services = []byte("secret"), []functions.Service{{ID: "pay"}}
	f.Must(f.dispatcher.Run(effectstest.Fill(new(batch.Batch), effectstest.Request("f/k", "v"), effectstest.Request("f/k", "v"))))
	for range 3 {
		f.respond(sending("f"))
		f.Expect("to f", "204")
	}
}
