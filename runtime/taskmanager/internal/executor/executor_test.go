package executor

import (
	"bytes"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// guest is a module whose function stores and emits each message's value. It fails for a value that
// starts with "fail".
type guest struct{}

func (guest) NewInvoker(func(int, []byte)) (plan.Invoker, error) { return guest{}, nil }
func (guest) Close()                                             {}

func (guest) Call(in []byte, _ int64, _ uint64) ([]byte, error) {
	var r abi.Reader
	var w abi.Writer
	if err := r.Open(in); err != nil {
		return nil, err
	}
	out := make([]byte, 4<<10)
	for w.Reset(out); r.Next(); {
		w.Group()
		r.NextMessage()
		if bytes.HasPrefix(r.Value, []byte("fail")) {
			return nil, errors.New(string(r.Value))
		}
		w.Op(&abi.Op{Kind: abi.Egress, Target: []byte("out"), Key: r.Key, Value: r.Value, NoKey: string(r.Value) == "no key"})
		w.Commit()
		w.State(0, r.Value, false)
	}
	return out[:w.Finish()], r.Err()
}

func newExecutor(t *testing.T, state functions.StateSpec) *Executor {
	s, account := tasktest.NewScope(t, guest{}, state), quota.NewAccount(&quota.Tenant{})
	backend := memory.New(memory.Config{To: functions.DefaultKeyGroups})
	t.Cleanup(func() { _ = backend.Close() })
	return New(Config{
		Scope: s, State: keyed.New(s, backend), Queue: queue.New(nil), Timers: timers.New(0, s.Groups, backend),
		Output: output.New(s, account, &output.LogLimiter{}, nil), Account: account,
	})
}

// addRequest adds a request to the batch.
func addRequest(b *batch.Batch, key, value string) {
	b.Add(&functions.Message{
		Sender: functions.NoSender, Kind: functions.KindRequest, Key: []byte(key), Value: []byte(value),
		Ext: functions.AppendExt(nil, functions.TagCorrelation, make([]byte, 8)),
	}, functions.Hash([]byte(key)))
}

func TestCallsHaveNoEffectUntilAppliedAndMayCompleteOutOfOrder(t *testing.T) {
	x := newExecutor(t, functions.StateSpec{Name: "a"})
	var calls [2]invocation
	var responses [2]response
	for i := range calls {
		addRequest(&calls[i].Batch, strconv.Itoa(i), "value")
		p, err := x.prepare(0, &calls[i])
		if err != nil {
			t.Fatal(err)
		}
		if responses[i], err = x.runner.invoke(&calls[i].Batch, p.request); err != nil {
			t.Fatal(err)
		}
	}
	if x.state.Stats().Keys > 0 || x.output.Bytes() > 0 || x.scope.Dirty {
		t.Fatal("a call has effects before apply")
	}
	if err := errors.Join(x.apply(0, &calls[1], responses[1]), x.apply(0, &calls[0], responses[0])); err != nil {
		t.Fatal(err)
	}
	if keys, replies := x.state.Stats().Keys, len(x.output.Seal().Replies); keys != 2 || replies != 2 {
		t.Errorf("%d keys and %d replies, want 2 of each", keys, replies)
	}
}

func TestAllLinesOfAnErrorReachTheResponseAndTheLog(t *testing.T) {
	const cause = "failed:\nqty must be positive"
	var log strings.Builder
	x := newExecutor(t, functions.StateSpec{Name: "a"})
	x.scope.Log = slog.New(slog.NewTextHandler(&log, nil))
	addRequest(x.Batch(0), "ann", cause)
	if err := x.Flush(); err != nil {
		t.Fatal(err)
	}
	detail := x.output.Seal().Replies[0].Answer.Problem.Detail
	if !strings.HasSuffix(detail, cause) || !strings.Contains(log.String(), strconv.Quote(cause)) {
		t.Errorf("response %q, log %q", detail, &log)
	}
}

// compacted is an egress that refuses records without a key.
type compacted struct{ tasktest.Sink }

func (compacted) Check(r *router.EgressRecord) error {
	if r.Key == nil {
		return errors.New("no key")
	}
	return nil
}

func TestAKeylessRecordIsCheckedAfterALargerOnePassed(t *testing.T) {
	x := newExecutor(t, functions.StateSpec{Name: "a"})
	x.scope.Plan.Clusters[0].Egress = compacted{}
	for _, value := range []string{"a longer value", "no key"} {
		x.queue.Append(&functions.Message{Key: []byte(value), Value: []byte(value)})
	}
	if _, err := x.RunQueued(batch.MaxMessages); err != nil || x.scope.Stats.Failures.Load() != 1 {
		t.Errorf("%d failures, error %v; want 1 failure", x.scope.Stats.Failures.Load(), err)
	}
}

func TestACallIsBoundedAsInstancesAre(t *testing.T) {
	if maxCallBytes != wasm.MaxInputBytes {
		t.Errorf("calls have up to %d bytes, and instances take %d", maxCallBytes, wasm.MaxInputBytes)
	}
}

func TestAGroupThatIsWrittenAtOnceIsWhatItWouldBeElse(t *testing.T) {
	x := newExecutor(t, functions.StateSpec{Name: "a"})
	origin := functions.AppendExt(nil, functions.TagCoordinates, make([]byte, 14))
	typed := func(ext []byte) []byte {
		return functions.AppendExt(bytes.Clone(ext), functions.TagType, []byte("a/type"))
	}
	record := func(key string, ext []byte) functions.Message {
		return functions.Message{Sender: functions.NoSender, Kind: functions.KindIngress, Time: 7, Key: []byte(key), Value: []byte("of " + key), Ext: ext}
	}
	b := &x.batches[0]
	for _, m := range []functions.Message{
		{Kind: functions.KindSend, Key: []byte("sent"), SenderKey: []byte("sender"), Value: []byte("1")},
		record("behind a sender", origin), record("typed", typed(nil)), record("with origin and type", typed(origin)),
		record("twice", origin), record("twice", origin), record("last, without a state", origin),
	} {
		b.Add(&m, functions.Hash(m.Key))
	}
	for i := range b.NumGroups {
		b.entries = append(b.entries, statestore.Entry{Value: []byte("state"), Present: i < b.NumGroups-1})
	}
	if refused := x.encode(b); refused != "" {
		t.Fatal(refused)
	}
	got := bytes.Clone(b.encoder.Bytes())
	x.sequence = 0
	b.encoder.Reset(x.scope.Now, x.seed())
	for i, g := range b.Groups[:b.NumGroups] {
		b.encoder.Group(0, b.Messages[g.First].Key)
		b.encoder.State(b.entries[i].Value, b.entries[i].Present)
		for at := g.First; at >= 0; at = b.Next[at] {
			x.encodeMessage(b, &b.Messages[at])
		}
	}
	if want := b.encoder.Bytes(); !bytes.Equal(got, want) {
		t.Errorf("the batch is\n%q, want\n%q", got, want)
	}
}
