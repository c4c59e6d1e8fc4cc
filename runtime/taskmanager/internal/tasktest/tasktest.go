// Package tasktest provides fixtures for the tests of a task's components.
package tasktest

import (
	"context"
	"log/slog"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
)

// Function is the type of the only function in a job from NewScope.
var Function = functions.TypeName{Namespace: "test", Name: "fn"}

// NewScope returns the scope of a job's only task. The job has one function with the given states,
// and an exactly-once egress "out" that accepts every record.
func NewScope(t testing.TB, module plan.Module, states ...functions.StateSpec) *scope.Scope {
	t.Helper()
	description := &functions.Description{ABI: abi.Version, Functions: []functions.FunctionSpec{{Type: Function, States: states}}}
	return ScopeFor(t, module, functions.Module{Description: description})
}

// ScopeFor is NewScope for any module. The changes apply to the job.
func ScopeFor(t testing.TB, module plan.Module, spec functions.Module, changes ...func(*functions.Job)) *scope.Scope {
	t.Helper()
	spec.DeadLetter = "letters"
	job := functions.Job{
		Name: "test", KeyGroups: functions.DefaultKeyGroups, Parallelism: 1,
		Modules:  []functions.Module{spec},
		Egresses: []functions.Egress{{ID: "out", Delivery: functions.ExactlyOnce, Topic: "out"}},
	}
	for _, change := range changes {
		change(&job)
	}
	version := &wire.Version{Job: job, Dictionary: new(functions.Dictionary).Extend(&job)}
	p, err := plan.Link(t.Context(), "uid", version, func(context.Context, *functions.Module) (plan.Module, error) { return module, nil })
	if err != nil {
		t.Fatal(err)
	}
	p.Clusters[0].Egress = Sink{}
	return &scope.Scope{Job: job.Name, Tasks: 1, Groups: job.KeyGroups, Plan: p, Log: slog.New(slog.DiscardHandler)}
}

// Sink is an egress without a broker.
type Sink struct{ router.Egress }

// Check accepts every record.
func (Sink) Check(*router.EgressRecord) error { return nil }

// Send acknowledges at once.
func (Sink) Send(_ []byte, done func(error)) { done(nil) }
