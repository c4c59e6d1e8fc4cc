package workflows

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/internal/shared/readback"
	"github.com/weir-run/weir/internal/shared/shape"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// maxProblems limits the values that the refusal of one run names.
const maxProblems = 5

// rereading compares what a run's code and the current code read of the run's recorded values.
type rereading struct {
	old, next *workflow.Exploration // old is nil if the run's code cannot report its reads
	types     map[string]*shape.Shape
	taken     map[string]bool // by source: the current code has received such a value
	problems  []string
}

// checkValues returns an error if the current code would lose a part of the values that the run has
// recorded. If a move, restart or reset may proceed anyway, its plan gets a warning instead.
func (r *run) checkValues(how *workflow.Repair, plan *workflow.Plan) error {
	head, f, own := &r.machine.Run, r.function, r.listed()
	if f.Workflow == nil || !head.HasCode() || !f.Edition.KeepsCode() {
		return nil
	}
	version, onCurrent := head.Version, (own == nil || own.Current) && !r.unlisted()
	if how.ToStep == 1 {
		version = slices.Max(f.Workflow.Versions)
	}
	if onCurrent && version == head.Version {
		return nil
	}
	r.driver.guest.Mute(true) // the code may panic on a value
	defer r.driver.guest.Mute(false)
	problems := r.lostValues(code{}, how, plan, version, onCurrent)
	if len(problems) == 0 {
		return nil
	}
	text := "the current code would not read the run's values as before: " + strings.Join(problems, "; ")
	if !how.Force && rules.RefuseLossyRepairs.In(r.driver.Scope.Plan.Job) {
		return errors.New(text + "; deploy code that also reads the earlier form, or accept the loss with --force")
	}
	plan.Warning = text
	if !how.DryRun {
		r.log(abi.LogWarn, "run loses values", text)
	}
	return nil
}

// lostValues describes what next would lose, and notes in the plan what it cannot compare.
func (r *run) lostValues(next code, how *workflow.Repair, plan *workflow.Plan, version uint32, onCurrent bool) []string {
	head, c := &r.machine.Run, &rereading{types: map[string]*shape.Shape{}, taken: map[string]bool{}}
	reports := r.driver.Scope.Plan.Job.Modules[r.function.Module].Description.ReportsReads
	input := r.currentInput
	if next.RunCode != nil {
		reports = next.instance.Description().ReportsReads
		input = func(_ uint32, start abi.Record) *decoder { return r.inputOn(next, start) }
	}
	var own workflow.Guest // nil if the run's code cannot report its reads
	if listed := r.listed(); onCurrent && reports {
		own = r.guest(code{})
	} else if listed != nil && reports {
		if instance := r.driver.guest.AwaitEarlier(r.function.Module, listed.Digest); instance != nil && instance.Description().ReportsReads {
			own = r.guest(code{listed, instance})
		}
	}
	// Any SDK of edition 3 echoes an input.
	if start, ok := r.machine.StartEvent(); ok && own == nil {
		former := func() *decoder { return r.ownInput(r.listed(), start) }
		if onCurrent {
			former = func() *decoder { return r.currentInput(head.Version, start) }
		}
		if err := r.driver.loses(start.Value, input(version, start), former); err != nil {
			c.problems = append(c.problems, "in the input, "+err.Error())
		}
	}
	switch {
	case !reports:
		plan.Notes = append(plan.Notes, "Only the input was compared, because the current code's SDK cannot report what it reads.")
		return c.problems
	case own == nil:
		plan.Notes = append(plan.Notes, "The run's code cannot report what it reads, so its signals and results were only checked for renamed fields.")
	}
	explore := func(placeholders bool) {
		if own != nil {
			c.old = workflow.Explore(head, r.Get, head.Version, own, placeholders)
		}
		c.next = workflow.Explore(head, r.Get, version, r.guest(next), placeholders)
	}
	explore(false)
	undecoded := c.compareAll(how, plan)
	if len(undecoded) > 0 && len(c.problems) == 0 && c.err() == nil && !(how.Move && head.Status.Finished()) {
		explore(true)
		c.compareAhead(undecoded, plan)
	}
	if err := c.err(); err != nil {
		return append(c.problems, "the comparison is incomplete, because "+err.Error())
	}
	return c.problems
}

func (c *rereading) err() error { return cmp.Or(c.next.Err, cmp.Or(c.old, c.next).Err) }

// compareAll compares the values that outlast a repair. It returns the indexes of those with fields that
// the code may only decode later.
func (c *rereading) compareAll(how *workflow.Repair, plan *workflow.Plan) (undecoded []int) {
	reused := map[uint32]bool{} // the service or the child returns the same result again
	for _, e := range plan.Effects {
		reused[e.Number] = e.Repeat == workflow.RepeatSameKey || e.Repeat == workflow.RepeatJoin
	}
	for i := 0; i < len(c.next.Values) && len(c.problems) < maxProblems; i++ {
		v := &c.next.Values[i]
		kept := how.Move || v.Signal || v.Event.Step < how.ToStep
		if (kept || reused[v.Event.Step]) && !c.check(i, kept) && kept && hasFields(v.Event.Value) {
			undecoded = append(undecoded, i)
		}
	}
	return undecoded
}

// compareAhead compares some values again after an exploration with placeholders. It is strict about the
// signals that remain, because nothing checks a client's value when the run decodes it.
func (c *rereading) compareAhead(indexes []int, plan *workflow.Plan) {
	indexes = slices.DeleteFunc(indexes, func(i int) bool { return i >= len(c.next.Values) || c.check(i, true) })
	unread := 0
	for _, i := range indexes {
		switch v := &c.next.Values[i]; {
		case !v.Signal:
		case !c.taken[v.Source]:
			c.add(v, errors.New("it may lose fields, because Weir cannot lead it to take that one before the run does"))
		case len(v.Reads) == 0:
			unread++
		default: // the run's code has not reported a read, as if it fails in that turn
			c.add(v, c.suspect(v))
		}
	}
	if unread > 0 {
		plan.Notes = append(plan.Notes, fmt.Sprintf("%d signal(s) were not compared, because the current code has not decoded them into a type.", unread))
	}
}

// check notes a loss in the value with an index, and reports whether it has come to a verdict.
func (c *rereading) check(i int, kept bool) (compared bool) {
	v := &c.next.Values[i]
	c.taken[v.Source] = c.taken[v.Source] || v.Delivered
	var err error
	switch {
	case c.old != nil && i < len(c.old.Values):
		compared, err = c.compare(&c.old.Values[i], v, kept)
	case v.Event.Kind == abi.RecordStart: // lostValues has compared it
		compared = true
	case v.Journaled || v.Signal:
		compared, err = len(v.Reads) > 0, c.suspect(v)
	}
	c.add(v, err)
	return compared || err != nil
}

// add notes the loss in a value, unless it is nil.
func (c *rereading) add(v *workflow.RecordedValue, loss error) {
	if loss == nil || len(c.problems) >= maxProblems {
		return
	}
	if problem := fmt.Sprintf("in %s, %v", v.Source, loss); !slices.Contains(c.problems, problem) {
		c.problems = append(c.problems, problem)
	}
}

func hasFields(value []byte) bool { return bytes.ContainsRune(value, '{') }

// typed reports whether a read can show which fields the code uses.
func typed(read workflow.Read) bool {
	return len(read.Type) > 0 || len(read.Echo) > 0 && string(read.Echo) != "untyped"
}

// compare returns what the current code loses of one value. Unless kept is set, that code need not get it.
func (c *rereading) compare(old, next *workflow.RecordedValue, kept bool) (compared bool, _ error) {
	for n, before := range old.Reads {
		if before.Rejected || !typed(before) {
			continue
		}
		if len(next.Reads) == 0 {
			failed := next.Delivered && c.next.Failure != nil // a turn that fails reports no reads
			if !old.Past || !failed && (!kept || !hasFields(old.Event.Value)) {
				return false, nil
			}
			if c.next.Failure != nil {
				return false, fmt.Errorf("it would read nothing, because it fails: %.600s", stacktrace.Strip(c.next.Failure.Error()))
			}
			return false, errors.New("it may read nothing, because the recorded values do not lead it to decode that one")
		}
		// Code can decode a value several times. If the numbers differ, one read must have all fields.
		var err error
		for m := range next.Reads {
			if len(next.Reads) != len(old.Reads) || m == n {
				if err = c.loses(old, n, next, m); err == nil {
					break
				}
			}
		}
		if err != nil {
			return true, err
		}
	}
	return len(old.Reads) > 0, nil
}

// loses returns what read m of the current code loses of read n of the run's code.
func (c *rereading) loses(old *workflow.RecordedValue, n int, next *workflow.RecordedValue, m int) error {
	before, after, value := old.Reads[n], next.Reads[m], old.Event.Value
	former := readback.Reader{Type: c.typeOf(before), Send: func(v []byte) ([]byte, bool) { return c.old.Reread(old, n, v) }}
	current := readback.Reader{Type: c.typeOf(after), Send: func(v []byte) ([]byte, bool) { return c.next.Reread(next, m, v) }}
	switch {
	case after.Rejected:
		return errors.New("it would reject it")
	case !typed(after):
		return nil
	case len(readback.Dropped(former.Type, current.Type, value)) > 0:
	// Each test of a field replays the run, so values with no sign of a loss get none.
	case len(before.Echo) > 0 && len(after.Echo) > 0:
		if len(readback.Compare(before.Echo, after.Echo, false, func([]byte) ([]byte, bool) { return nil, true }).Found) == 0 && (former.Type == nil) == (current.Type == nil) {
			return nil
		}
	case former.Type != nil && current.Type != nil && (former.Type == current.Type || !shape.Compare(former.Type, current.Type).Opaque()):
		return nil
	}
	lost, _ := readback.Lost(value, true, former, current)
	if c.old.Err != nil || c.next.Err != nil {
		return nil // lostValues reports that
	}
	return describeLosses(lost, errors.New("the module gives no reason"))
}

// suspect returns an error if the current code seems to know a field of a value by another name.
func (c *rereading) suspect(v *workflow.RecordedValue) error {
	for _, read := range v.Reads {
		ignored, defaulted := readback.Misread(v.Event.Value, c.typeOf(read), read.Echo)
		if !read.Rejected && len(ignored) > 0 && len(defaulted) > 0 {
			return fmt.Errorf("it would ignore %.500s, and use the default of %.500s", strings.Join(ignored, ", "), strings.Join(defaulted, ", "))
		}
	}
	return nil
}

// typeOf returns nil if the SDK does not describe the type of a read.
func (c *rereading) typeOf(read workflow.Read) *shape.Shape {
	if _, known := c.types[string(read.Type)]; !known {
		c.types[string(read.Type)], _ = shape.Parse(read.Type)
	}
	return c.types[string(read.Type)]
}
