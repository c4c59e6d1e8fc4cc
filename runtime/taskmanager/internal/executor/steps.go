package executor

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/steps"
	"github.com/weir-run/weir/sdk/abi"
)

// Chain returns the task's chain of steps, which it creates on first use.
func (x *Executor) Chain() *steps.Chain {
	if x.chain == nil {
		h := &stepHost{x: x}
		x.chain = steps.New(h, &h.call.Batch, x.scope, x.meter)
	}
	return x.chain
}

// stepHost implements steps.Executor.
type stepHost struct {
	x       *Executor
	call    invocation
	effects []effect
}

func (h *stepHost) Call(module int, memory *scratch.Arena) (r *abi.Result, cause string, err error) {
	if _, cause, err = h.x.callStateless(module, &h.call, memory); cause != "" || err != nil {
		return nil, cause, err
	}
	return &h.call.result, "", nil
}

// callStateless runs a batch of functions without states, and opens its result. If memory is nil,
// the result is valid until the next call. cause says why the whole call failed.
func (x *Executor) callStateless(module int, b *invocation, memory *scratch.Arena) (fuel int64, cause string, err error) {
	if cause := x.encode(b); cause != "" {
		return 0, cause, nil
	}
	x.scope.Stats.Invocations.Add(uint64(b.Len))
	res, err := x.runner.invoke(&b.Batch, request{module: module, input: b.encoder.Bytes(), now: x.scope.Now, seed: x.seed()})
	if err != nil {
		return 0, "", err
	}
	x.scope.Load.Called(&b.Batch, res.fuel)
	if x.meter != nil {
		x.meter.Called(module, &b.Batch, res.fuel)
	}
	if res.err == nil {
		if memory != nil {
			res.output = memory.Keep(res.output)
		}
		res.err = b.result.Open(res.output, b.NumGroups, b.encoder.Counts())
	}
	if res.err != nil {
		return 0, res.err.Error(), x.runner.replace(module)
	}
	x.applier.targets = targetCache{}
	return res.fuel, "", nil
}

func (h *stepHost) Stage(step uint16, op *abi.Op) (id int, err error) {
	e := scratch.Extend(&h.effects)
	e.Op = *op
	return len(h.effects) - 1, h.x.applier.checkOp(&h.x.scope.Plan.Functions[step], e)
}

func (h *stepHost) Apply(id int, m *functions.Message) {
	if op := &h.effects[id]; op.Kind == abi.Egress {
		h.x.applier.emit(m, op)
	} else {
		h.x.applier.send(m, op, m.Time)
	}
}

func (h *stepHost) Discard() { h.effects = h.effects[:0] }

// ServeStep answers a request to a step. Unless the request is a duplicate, it calls run, which returns
// the cause of a failure or "".
func (x *Executor) ServeStep(m *functions.Message, run func() (cause string, err error)) error {
	if done, err := x.deduplicate(nil, m); done || err != nil {
		return err
	}
	cause, err := run()
	if err != nil {
		return err
	}
	x.scope.Changed()
	if cause != "" {
		return x.applier.answer(m, failureAnswer(x.scope.Plan.Functions[m.Target].Name.String(), 1, cause))
	}
	return x.applier.answer(m, x.Chain().Success(m))
}
