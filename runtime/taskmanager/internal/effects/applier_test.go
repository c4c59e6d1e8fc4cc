package effects_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/sdk/abi"
)

func send(value string) abi.Op {
	return abi.Op{Kind: abi.Send, Target: []byte("test/fn"), Key: []byte("k"), Value: []byte(value)}
}

func stage(t *testing.T, ops ...abi.Op) (*effectstest.Task, error) {
	task := effectstest.New(t, tasktest.NewScope(t, nil))
	task.Begin()
	for i := range ops {
		if err := task.Stage(&task.Scope.Plan.Functions[0], &ops[i], nil); err != nil {
			return task, err
		}
	}
	return task, nil
}

func TestAnInvalidOpIsRefusedBeforeAnyTakesEffect(t *testing.T) {
	for cause, op := range map[string]abi.Op{
		"no module of the job": {Kind: abi.Send, Target: []byte("test/other"), Key: []byte("k")},
		"key of 0 bytes":       {Kind: abi.Send, Target: []byte("test/fn")},
		"has no handler":       {Kind: abi.Send, Target: []byte("test/fn#h"), Key: []byte("k")},
		"delayed by 0 ms":      {Kind: abi.Later, Target: []byte("test/fn"), Key: []byte("k")},
		"is not declared":      {Kind: abi.Egress, Target: []byte("other")},
		"only a step":          {Kind: abi.Punctuate},
	} {
		task, err := stage(t, send("valid"), op)
		if err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("got %v, want %q", err, cause)
		}
		task.Expect()
	}
}

func TestOpsBelongToTheirMessage(t *testing.T) {
	second := send("second")
	second.Message = 1
	task, err := stage(t, abi.Op{Kind: abi.Stamp, Delay: 7}, send("first"), second, abi.Op{Kind: abi.Reply, Message: 1, Value: []byte("ok")})
	task.Must(err)
	request := effectstest.Request("k", "")
	request.Time = 3
	b := effectstest.Fill(new(batch.Batch), request, request, request)
	task.Must(task.ApplyGroup(b, &b.Groups[0], 2))
	if sent := task.Expect("first", "second", "204", "200 ok"); sent[0].Time != 7 || sent[1].Time != 3 {
		t.Errorf("got the event times %d and %d, want 7 and 3", sent[0].Time, sent[1].Time)
	}
}

func TestAnUnknownOpIsNotTakenForAMessage(t *testing.T) {
	task, _ := stage(t)
	op := effects.Effect{Op: send("v")}
	op.Kind = 200
	if err := task.Apply(new(effectstest.Request("k", "")), &op, 0); err == nil {
		t.Error("got no error")
	}
	task.Expect()
}
