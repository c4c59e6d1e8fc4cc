package executor

import (
	"bytes"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/sdk/abi"
)

// echo is a module whose function stores and emits each message's value. It fails for a value that
// starts with "fail".
type echo struct{}

func (echo) NewInvoker(func(int, []byte)) (plan.Invoker, error) { return echo{}, nil }
func (echo) Close()                                             {}

func (echo) Call(in []byte, _ int64, _ uint64) ([]byte, error) {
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
	return New(effectstest.New(t, tasktest.NewScope(t, echo{}, state)).Task, guest.Config{})
}

func TestCallsHaveNoEffectUntilAppliedAndMayCompleteOutOfOrder(t *testing.T) {
	x := newExecutor(t, functions.StateSpec{Name: "a"})
	var calls [2]invocation
	for i := range calls {
		effectstest.Fill(&calls[i].Batch, effectstest.Request(strconv.Itoa(i), "value"))
		if err := errors.Join(x.readStates(&calls[i]), x.guest.Encode(&calls[i].Call), x.guest.Invoke(0, &calls[i].Call, nil)); err != nil {
			t.Fatal(err)
		}
	}
	if x.State.Stats().Keys > 0 || x.Output.Bytes() > 0 || x.Scope.Dirty {
		t.Fatal("a call has effects before apply")
	}
	if err := errors.Join(x.apply(&calls[1]), x.apply(&calls[0])); err != nil {
		t.Fatal(err)
	}
	if keys, replies := x.State.Stats().Keys, len(x.Output.Seal().Replies); keys != 2 || replies != 2 {
		t.Errorf("%d keys and %d replies, want 2 of each", keys, replies)
	}
}

func TestAllLinesOfAnErrorReachTheResponseAndTheLog(t *testing.T) {
	const cause = "failed:\nqty must be positive"
	var log strings.Builder
	x := newExecutor(t, functions.StateSpec{Name: "a"})
	x.Scope.Log = slog.New(slog.NewTextHandler(&log, nil))
	effectstest.Fill(x.Batch(0), effectstest.Request("ann", cause))
	if err := x.Flush(); err != nil {
		t.Fatal(err)
	}
	detail := x.Output.Seal().Replies[0].Answer.Problem.Detail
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
	x.Scope.Plan.Clusters[0].Egress = compacted{}
	for _, value := range []string{"a longer value", "no key"} {
		x.Queue.Append(&functions.Message{Key: []byte(value), Value: []byte(value)})
	}
	if _, err := x.RunQueued(batch.MaxMessages); err != nil || x.Scope.Stats.Failures.Load() != 1 {
		t.Errorf("%d failures, error %v; want 1 failure", x.Scope.Stats.Failures.Load(), err)
	}
}
