package preflight

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/readback"
)

const (
	keepValues       = "to keep stored values, keep their fields and types or add a migration; see weir help state-migration"
	keepFields       = "to keep a field in a migration, copy it in the conversion"
	keepRemoteValues = "to keep stored values, keep their states and types, and give a renamed field its former name as an alias; see weir help python"
	convertValues    = "accepting this does not remove those values: a handler that reads one fails until it is replaced, unless a validator with mode=\"before\" converts it; to start over, give the state a new name"
	keepInput        = "to keep reading a renamed field of records, give it its former name as an alias; see weir help python"
	keepMessages     = "to keep pending messages, keep their handler and its input type until they are delivered"
)

// losses collects what the next version would lose, and what could not be checked.
//
// A loss counts only if the current version does not have it too. Otherwise the values that an accepted
// loss has left behind would block every later deployment.
type losses struct {
	*verdict
	guests worker

	values, messages int      // that were fully checked
	sampled          []string // subjects of which only a part was checked
	uncompared       []string // subjects whose type is not described by both versions
	unchecked        bool     // a loss could hide in a migration, or in a value whose type is not described
	bySchemas        bool     // the types of a described endpoint change
	checkpoint       uint64
}

// checkLosses adds the losses to the report, and refuses the next version if its rules say so.
func checkLosses(ctx context.Context, c *Change, report *Report) error {
	v := newVerdict(c, report)
	if c.Recheck || !maps.EqualFunc(checkedFunctions(c.Current), checkedFunctions(c.Next), sameCode) {
		l := &losses{verdict: v}
		if err := findLosses(ctx, c, l); err != nil {
			v.fail(err, l.refuses(nil) && ctx.Err() == nil)
		} else {
			l.summarize()
		}
		findIgnoredInput(c, v)
	}
	if err := findLostCalls(ctx, c, v); err != nil {
		v.fail(err, c.strict() && ctx.Err() == nil)
	}
	return v.close()
}

// summarize reports how much was checked.
func (l *losses) summarize() {
	if len(l.sampled) > 0 {
		l.report.Notes = append(l.report.Notes, "only a sample was checked of "+strings.Join(l.sampled, "; ")+"; weir deploy --check-all checks more")
	}
	if len(l.uncompared) > 0 {
		l.report.Notes = append(l.report.Notes, "the declared fields were not compared for "+strings.Join(l.uncompared, "; ")+
			", because the SDK or the schema of a version does not describe them; the check can miss a renamed field in a loose object")
	}
	if l.bySchemas {
		l.report.Notes = append(l.report.Notes, "the values and messages of remote functions were compared with their schemas; the service's validators were not run")
	}
	if len(l.lines) > 0 || l.values+l.messages == 0 {
		return
	}
	claim := "no loss in %s and %s of checkpoint %d"
	if l.bySchemas {
		claim = "this version's types fit %s and %s of checkpoint %d"
	} else if l.unchecked || len(l.sampled) > 0 {
		claim = "this version reads %s and %s of checkpoint %d"
	}
	l.report.Checked = append(l.report.Checked, fmt.Sprintf(claim, count(l.values, "stored value"), count(l.messages, "pending message"), l.checkpoint))
}

// refuses reports whether a loss in a function, or in any if f is nil, refuses the next version. A
// rollback from a module that refuses losses does so too.
func (l *losses) refuses(f *function) bool {
	c := l.change
	return c.strict() || slices.ContainsFunc(slices.Concat(sortedFunctions(c.Current), sortedFunctions(c.Next)), func(other *function) bool {
		return (other.described() || other.module.Edition().RefusesLoss()) && (f == nil || other.Type == f.Type || other.module.File == f.module.File)
	})
}

// finding is a difference. It is tolerated if the current version has it too, or may have it.
type finding struct {
	readback.Difference
	tolerated bool
}

// lossCounts counts the values that have each finding.
type lossCounts map[finding]*countedLoss

type countedLoss struct {
	deployplan.Loss
	// inSample is set if the echo of a sampled value shows the loss. Any other loss refuses a version
	// only under the rules of 0.6.0.
	inSample bool
}

func (c lossCounts) count(s *sample, part lostPart, v keyedValue) {
	if c[part.finding] == nil {
		c[part.finding] = &countedLoss{Loss: s.loss(part.Difference, v, part.cause)}
	}
	loss := c[part.finding]
	loss.Affected++
	loss.inSample = loss.inSample || !part.declared
}

// progress holds the results of a sample's tests so far.
type progress struct {
	former     *sample // in the current version, if that can check it
	types      declarations
	conversion conversion
	found      lossCounts
	checked    int
	kept       int  // the first values of the sample, which are already tested
	hasFields  bool // some value is a JSON object or array

	// defaults are unread fields that hold their default in some value. The flags say whether any is
	// missing from the echo, and whether any is missing from the old declaration.
	defaults                           map[string]bool
	echoedDefaults, undeclaredDefaults bool
}

// test passes the new values of a sample to the modules. It then keeps only minSample of them.
func (l *losses) test(ctx context.Context, s *sample) error {
	p := &s.progress
	fresh := s.values[p.kept:]
	p.kept = min(len(s.values), minSample)
	s.values = s.values[:p.kept]
	if len(fresh) == 0 || s.gone != "" || !s.checkable() {
		return nil
	}
	if err := l.prepare(ctx, s); err != nil {
		return err
	}
	for _, v := range fresh {
		parts, err := l.lostParts(ctx, s, v)
		if err == nil && s.migrates() {
			var emptied []lostPart
			emptied, err = l.lostInMigration(ctx, s, v)
			parts = append(parts, emptied...)
		}
		if err != nil {
			return err
		}
		for _, part := range parts {
			p.found.count(s, part, v)
		}
		p.hasFields = p.hasFields || bytes.HasPrefix(v.value, []byte("{")) || bytes.HasPrefix(v.value, []byte("["))
	}
	p.checked += len(fresh)
	return nil
}

// conclude reports the results of a sample.
func (l *losses) conclude(s *sample) {
	p := &s.progress
	if s.seen > 0 && s.gone != "" {
		d := readback.Difference{Kind: deployplan.LossRemoved}
		loss := s.loss(d, s.values[0], s.gone)
		loss.Affected, loss.Checked = s.seen, s.seen
		p.found = lossCounts{{Difference: d}: {loss, true}}
	}
	l.addFound(s)
	if s.seen > 0 && s.gone == "" {
		l.addCoverage(s, p.checked)
	} else if s.scale > 0 {
		l.sampled = append(l.sampled, s.subject())
	}
	if len(p.defaults) > 0 && len(p.found) == 0 {
		l.report.Notes = append(l.report.Notes, "this version drops fields of "+s.subject()+"; the checked values have only defaults there")
	}
	if s.seen > 0 && s.migrates() {
		l.addConversion(s)
	}
}

// addCoverage reports the ways in which the check of a sample was incomplete.
func (l *losses) addCoverage(s *sample, checked int) {
	m, note := s.function.module, ""
	switch {
	case s.function.isWorkflow() && !s.checkable():
		note = s.subject() + " were not checked, because that needs edition 3"
	case !m.Description.EchoesChecks:
		note = fmt.Sprintf("module %q is too old to be checked for lost fields and messages; rebuild it with this release", m.File)
	case s.opaque && !s.function.described():
		note = s.subject() + " was not checked for lost fields, because it is not JSON with a schema"
	case s.holdsMessages():
		l.messages += checked
	default:
		l.values += checked
	}
	l.unchecked = l.unchecked || note != "" || s.migrates() || s.progress.hasFields && !s.progress.types.compared()
	if p := &s.progress; note == "" && p.hasFields && !p.types.compared() && !l.change.Recheck {
		l.uncompared = append(l.uncompared, s.subject())
	}
	if note != "" && !slices.Contains(l.report.Notes, note) {
		l.report.Notes = append(l.report.Notes, note)
	}
	total := count(s.seen, s.noun())
	if s.scale > 0 {
		total = "about " + count(int(float64(s.seen)*s.scale), s.noun())
	}
	switch {
	case checked == 0:
	case s.scale > 0 || checked < s.seen:
		l.sampled = append(l.sampled, fmt.Sprintf("%s (%d of %s)", s.subject(), checked, total))
	case s.partial:
		l.sampled = append(l.sampled, "the fields of large values in "+s.subject())
	}
}

// addFound judges the losses of a sample, and lists those that affect the most values.
func (l *losses) addFound(s *sample) {
	found := s.progress.found
	if len(found) == 0 {
		return
	}
	order := variedFirst(slices.SortedFunc(maps.Keys(found), func(a, b finding) int {
		return cmp.Or(cmp.Compare(found[b].Affected, found[a].Affected), cmp.Compare(a.Field, b.Field), cmp.Compare(a.Kind, b.Kind))
	}), found)
	if slices.ContainsFunc(order, func(f finding) bool { return !f.tolerated }) {
		l.report.Notes = append(l.report.Notes, "this version loses data in "+s.subject())
	}
	refuses := l.refuses(s.function) && l.change.mayRefuse(s)
	var open, accepted []*deployplan.Loss
	for _, f := range order {
		loss := &found[f].Loss
		loss.Checked = cmp.Or(loss.Checked, s.progress.checked)
		l.judge(loss, refuses && !f.tolerated && (found[f].inSample || l.change.strict() || s.function.described()))
		if loss.Accepted {
			accepted = append(accepted, loss)
		} else {
			open = append(open, loss)
		}
	}
	for i, loss := range append(open, accepted...)[:min(len(order), maxNames)] {
		if i < maxFields {
			l.list(loss, s.describe(loss))
		} else {
			l.report.Losses = append(l.report.Losses, *loss)
		}
	}
	if len(order) > maxFields {
		l.lines = append(l.lines, fmt.Sprintf("%s: and %s", s.subject(), count(len(order)-maxFields, "more field")))
	}
	for _, loss := range open {
		switch {
		case s.holdsMessages():
			l.advise(keepMessages)
		case loss.Kind == deployplan.LossDropped:
			l.advise(keepFields)
		case s.function.described() && loss.Kind == deployplan.LossUndecodable:
			l.advise(convertValues)
		case s.function.described():
			l.advise(keepRemoteValues)
		default:
			l.advise(keepValues)
		}
	}
}

// variedFirst moves a field back if one with the same last name precedes it, and then prefers outer
// fields. So the entries of one map do not hide the other fields.
func variedFirst(order []finding, found lossCounts) []finding {
	repeats, rank := map[string]int{}, map[finding][2]int{}
	for _, f := range order {
		field := found[f].Field
		name := field[strings.LastIndex(field, ".")+1:]
		rank[f] = [2]int{repeats[name], strings.Count(field, ".") + strings.Count(field, "[")}
		repeats[name]++
	}
	return slices.SortedStableFunc(slices.Values(order), func(a, b finding) int {
		return cmp.Or(rank[a][0]-rank[b][0], rank[a][1]-rank[b][1])
	})
}

// loss returns the loss of which v is the first example.
func (s *sample) loss(d readback.Difference, v keyedValue, cause string) deployplan.Loss {
	loss := s.lossOf(d.Kind, d.Field)
	loss.Key, loss.Cause = s.shownKey(v), oneLine(cause)
	if s.state != nil {
		loss.Cause = strings.TrimPrefix(loss.Cause, fmt.Sprintf("state %q: ", s.state.Name))
	}
	return loss
}

func (s *sample) lossOf(kind, field string) deployplan.Loss {
	loss := deployplan.Loss{Kind: kind, Function: s.function.Type.String(), Handler: s.handler, Field: field}
	if s.state != nil {
		loss.State = s.state.Name
	}
	return loss
}

// shownKey returns the key of a value, or "" if its state is shared.
func (s *sample) shownKey(v keyedValue) string {
	if s.state != nil && s.state.Shared() {
		return ""
	}
	_, key := functions.UserAddress(s.function.Type, v.key)
	return fmt.Sprintf("%.200s", key)
}

func (s *sample) subject() string {
	if s.state != nil {
		return fmt.Sprintf("state %q of %s", s.state.Name, s.function.Type)
	}
	return "pending messages for " + strings.TrimSuffix(s.function.Type.String()+"#"+s.handler, "#")
}

func (s *sample) noun() string {
	if s.holdsMessages() {
		return "message"
	}
	return "value"
}

func (s *sample) describe(loss *deployplan.Loss) string {
	share := fmt.Sprintf("%d of %s", loss.Affected, count(loss.Checked, "checked "+s.noun()))
	example := ""
	if loss.Key != "" {
		example = fmt.Sprintf(", as for key %q", loss.Key)
	}
	switch loss.Kind {
	case deployplan.LossRemoved:
		return fmt.Sprintf("%s: this version %s; found %s%s", s.subject(), loss.Cause, count(loss.Affected, s.noun()), example)
	case deployplan.LossUndecodable:
		return fmt.Sprintf("%s: this version cannot decode %s%s: %s", s.subject(), share, example, loss.Cause)
	case deployplan.LossDropped:
		return fmt.Sprintf("%s: the migration drops %s in %s%s", s.subject(), loss.Field, share, example)
	case deployplan.LossChanged:
		return fmt.Sprintf("%s: this version changes %s in %s%s", s.subject(), loss.Field, share, example)
	}
	return fmt.Sprintf("%s: this version does not read %s in %s%s", s.subject(), loss.Field, share, example)
}
