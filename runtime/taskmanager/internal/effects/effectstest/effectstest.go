// Package effectstest provides a task without a loop, for the tests of drivers.
package effectstest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/heat"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore/memory"
)

// Task has the real components of a job's only task, with its state in memory.
type Task struct {
	*effects.Applier
	t testing.TB
}

// New returns a Task for a scope from package tasktest.
func New(t testing.TB, s *scope.Scope) *Task {
	backend, account, q := memory.New(memory.Config{To: functions.KeyGroup(s.Groups)}), quota.NewAccount(&quota.Tenant{}), queue.New(nil)
	t.Cleanup(func() { _ = backend.Close() })
	index := timers.New(0, s.Groups, backend)
	return &Task{t: t, Applier: effects.New(effects.Task{
		Scope: s, State: keyed.New(s, backend), Queue: q, Timers: index,
		Exchange: exchange.New(exchange.Config{Tasks: 1, Groups: s.Groups, Queue: q}),
		Output:   output.New(s, account, &output.LogLimiter{}, nil), Account: account,
		Capture: new(capture.Recorder), Heat: new(heat.Sampler),
		Calls: outbound.New(outbound.Config{Scope: s, State: backend, Timers: index, Queue: q, Account: account}),
	}, 0)}
}

// Request returns a request for the first function.
func Request(key, value string) functions.Message {
	return functions.Message{
		Sender: functions.NoSender, Kind: functions.KindRequest, Key: []byte(key), Value: []byte(value),
		Ext: functions.AppendExt(nil, functions.TagCorrelation, make([]byte, 8)),
	}
}

// Fill makes the messages the contents of b.
func Fill(b *batch.Batch, messages ...functions.Message) *batch.Batch {
	b.Reset()
	for i := range messages {
		b.Add(&messages[i], functions.Hash(messages[i].Key))
	}
	return b
}

// Must ends the test if there is an error.
func (k *Task) Must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// Dequeue removes and returns the queued messages.
func (k *Task) Dequeue() (messages []functions.Message) {
	for k.Queue.Ready() > 0 {
		_, err := k.Queue.Next(scratch.Extend(&messages))
		k.Must(err)
	}
	return messages
}

// Expect checks the values of the queued messages, followed by the epoch's responses as "STATUS BODY".
// It removes both, and returns the messages.
func (k *Task) Expect(want ...string) []functions.Message {
	k.t.Helper()
	var got []string
	messages := k.Dequeue()
	for _, m := range messages {
		got = append(got, string(m.Value))
	}
	for _, r := range k.Output.Seal().Replies {
		got = append(got, strings.TrimSpace(fmt.Sprintf("%d %s", r.Answer.Status, r.Answer.Body)))
	}
	if !slices.Equal(got, want) {
		k.t.Fatalf("got %q, want %q", got, want)
	}
	return messages
}
