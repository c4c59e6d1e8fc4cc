package workflowtrace

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/workflow"
)

// reset returns the effects of a reset, or the reason for its refusal.
func (r *ScriptedRun) reset(step uint32) (effects []string, refusal string) {
	m := &r.machine
	how := workflow.Repair{ToStep: step, Run: m.Run.ID, NewKeys: &workflow.StepSet{All: true}}
	plan := how.Plan(&m.Run, m.Host.Get, m.Now, 0)
	if plan.Refusal != "" {
		return nil, plan.Refusal
	}
	m.Reset(&how, plan)
	m.Save()
	return r.perform("resume"), ""
}

// testResets checks on random programs that a reset that discards no step changes nothing, and that a
// run continues after a reset to any step.
func testResets(t *testing.T, module *wasm.Module) {
	d := NewDriver(t, module)
	for seed := range *seeds / 3 {
		g := generator{Rand: rand.New(rand.NewPCG(uint64(seed), 1))}
		program := g.body()
		script := g.script(d.NewRun(t, "trace/program", "run"), program)
		r := d.NewRun(t, "trace/program", "run")
		head := &r.machine.Run
		for i, line := range script {
			if got := r.perform(line[0]); !slices.Equal(got, line[1:]) {
				t.Fatalf("seed %d, %s\nafter %q: got %q (%s)", seed, program, script[1:i+1], got, r.Cause())
			}
			inGrace := slices.ContainsFunc(r.host.timers, func(s step) bool { return s.number > head.Steps }) // a reset restarts that period
			if head.Status.Finished() || inGrace {
				continue
			}
			effects, refusal := r.reset(head.Steps + 1)
			effects = slices.DeleteFunc(effects, func(e string) bool { return strings.HasPrefix(e, "answer") || strings.HasPrefix(e, "cancel ") })
			if len(effects) > 0 || refusal != "" {
				t.Fatalf("seed %d, %s\nafter %q, a reset has the effects %q (%s)", seed, program, script[1:i+1], effects, refusal+r.Cause())
			}
		}
		for range 3 {
			step := 1 + g.Uint32N(head.Steps+1)
			if _, refusal := r.reset(step); r.Cause() != "" || refusal != "" && !strings.Contains(refusal, "did not record") {
				t.Fatalf("seed %d, %s\nafter %q and a reset to step %d: %s", seed, program, script[1:], step, refusal+r.Cause())
			}
		}
	}
}
