package plain

import (
	"bytes"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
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

func newDriver(t *testing.T, state functions.StateSpec) *Driver {
	a := effectstest.New(t, tasktest.NewScope(t, echo{}, state)).Applier
	return New(a, guest.NewRunner(a, guest.Config{}), nil)
}

func TestCallsHaveNoEffectUntilAppliedAndMayCompleteOutOfOrder(t *testing.T) {
	d := newDriver(t, functions.StateSpec{Name: "a"})
	var calls [2]Invocation
	for i := range calls {
		effectstest.Fill(&calls[i].Batch, effectstest.Request(strconv.Itoa(i), "value"))
		if err := errors.Join(d.readStates(&calls[i]), d.guest.Encode(&calls[i].Call), d.guest.Invoke(0, &calls[i].Call, nil)); err != nil {
			t.Fatal(err)
		}
	}
	if d.State.Stats().Keys > 0 || d.Output.Bytes() > 0 || d.Scope.Dirty {
		t.Fatal("a call has effects before apply")
	}
	if err := errors.Join(d.apply(&calls[1]), d.apply(&calls[0])); err != nil {
		t.Fatal(err)
	}
	if keys, replies := d.State.Stats().Keys, len(d.Output.Seal().Replies); keys != 2 || replies != 2 {
		t.Errorf("%d keys and %d replies, want 2 of each", keys, replies)
	}
}

func TestAllLinesOfAnErrorReachTheResponseAndTheLog(t *testing.T) {
	const cause = "failed:\nqty must be positive"
	var log strings.Builder
	d := newDriver(t, functions.StateSpec{Name: "a"})
	d.Scope.Log = slog.New(slog.NewTextHandler(&log, nil))
	b := new(Invocation)
	effectstest.Fill(&b.Batch, effectstest.Request("ann", cause))
	if err := d.Run(0, b); err != nil {
		t.Fatal(err)
	}
	detail := d.Output.Seal().Replies[0].Answer.Problem.Detail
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
	d := newDriver(t, functions.StateSpec{Name: "a"})
	d.Scope.Plan.Clusters[0].Egress = compacted{}
	b := new(Invocation)
	effectstest.Fill(&b.Batch, effectstest.Request("a", "a longer value"), effectstest.Request("b", "no key"))
	if err := d.Run(0, b); err != nil || d.Scope.Stats.Failures.Load() != 1 {
		t.Errorf("%d failures, error %v; want 1 failure", d.Scope.Stats.Failures.Load(), err)
	}
}
