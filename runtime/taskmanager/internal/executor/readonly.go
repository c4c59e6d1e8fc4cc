package executor

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/stacktrace"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
)

var errReadOnly = errors.New("a read-only handler can only respond; it cannot change state, send, hold a reply or call a service")

// isReadOnly reports whether m is a request for a read-only handler.
func isReadOnly(m *functions.Message) bool {
	return m.Kind == functions.KindRequest && functions.Ext(m.Ext, functions.TagReadOnly) != nil
}

// RunReadOnly runs a request that RunQueued returned, and returns its response. It applies no
// effects, so a failure is neither retried nor dead-lettered.
func (x *Executor) RunReadOnly(m *functions.Message) (router.Answer, error) {
	function := &x.scope.Plan.Functions[m.Target]
	if refused := function.Rejects(m); refused != "" {
		return x.failRead(m, refused), nil
	}
	if function.Workflow != nil {
		return workflowsOf(x).driver.Status(m)
	}
	b := &x.batches[function.Module]
	b.Reset()
	defer b.Reset()
	b.Add(m, functions.Hash(m.Key))
	p, err := x.prepare(function.Module, b)
	if err != nil {
		return router.Answer{}, err
	}
	if p.refused != "" {
		return x.failRead(m, p.refused), nil
	}
	x.scope.Stats.Invocations.Add(1)
	res, err := x.runner.invoke(&b.Batch, p.request)
	if err = errors.Join(err, x.maps.Err()); err != nil {
		return router.Answer{}, err
	}
	if x.meter != nil {
		x.meter.Called(function.Module, &b.Batch, res.fuel)
	}
	if res.err == nil {
		res.err = b.result.Open(res.output, 1, b.encoder.Counts())
	}
	if res.err != nil {
		return x.failRead(m, res.err.Error()), x.runner.replace(function.Module)
	}
	b.result.Next()
	answer, err := x.readResponse(&b.result, function.Migrates())
	if err != nil {
		answer = x.failRead(m, err.Error())
	}
	answer.Fuel = res.fuel
	return answer, nil
}

// readResponse extracts the response from a read-only handler's result. Migrations and TTL renewals
// write on every invocation, so writes that may be theirs are discarded without an error.
func (x *Executor) readResponse(r *abi.Result, migrates bool) (router.Answer, error) {
	answer := router.Answer{Status: http.StatusNoContent}
	switch code, text, failed := r.Failure(); {
	case abi.TerminalStatus(code) != 0:
		return rejection(code, string(text)), nil
	case failed:
		return answer, fmt.Errorf("%s", text)
	case r.NextState(new(abi.StateWrite)) && !migrates, x.maps.Modified():
		return answer, errReadOnly
	}
	for op := new(abi.Op); r.NextOp(op); {
		if op.Kind != abi.Reply && op.Kind != abi.Respond {
			return answer, errReadOnly
		}
		if err := checkResponse(op); err != nil {
			return answer, err
		}
		answer = responseOf(op, 0)
	}
	return answer, nil
}

func (x *Executor) failRead(m *functions.Message, cause string) router.Answer {
	name := x.scope.Plan.Functions[m.Target].Name.String()
	x.scope.Stats.Failures.Add(1)
	x.meter.Failed(m.Target)
	x.logFailure(abi.LogError, m, "failed", cause)
	x.output.LogFailure("read-only handler failed", "address", output.Truncate(name+"/"+string(m.Key)), "cause", output.Truncate(stacktrace.Strip(cause)))
	return failureAnswer(name, 1, cause)
}
