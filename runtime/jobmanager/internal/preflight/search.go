package preflight

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// searchTime limits a search that can refuse the version, and is below the API's limit for a
// deployment. warningTime limits one that can only warn, and so must not hold up the deployment.
const searchTime, warningTime = 90 * time.Second, 15 * time.Second

// search looks in all values of a state, or all pending messages of a handler, for data in the fields
// that the next version drops or changes. A sample would miss a field that few values have.
type search struct {
	*sample
	// accepted caches whether the user accepts the loss of a field, which is then not searched for.
	accepted map[string]bool
	found    lossCounts
	searched int
	// sampledDefaults is progress.echoedDefaults before the search.
	sampledDefaults bool

	// outlines counts the migrated values with each part of an outline; see searchMigration. It is nil
	// if the state has no migration to test.
	outlines  map[string]int
	converted int
	// migrationOnly is set if there is nothing else to search for.
	migrationOnly bool
}

// searchAll runs a search for each sample that is incomplete and whose type drops or changes a
// field, or that has a migration.
func (l *losses) searchAll(ctx context.Context, state *statequery.Snapshot, states []*sample, p *pending) error {
	searches, err := l.neededSearches(ctx, states, p)
	if err != nil || len(searches) == 0 {
		return err
	}
	refuses := l.canRefuse() && slices.ContainsFunc(searches, func(s *search) bool {
		return l.change.mayRefuse(s.sample) && (l.change.strict() || s.function.described() || s.sampledDefaults && l.refuses(s.function))
	})
	limit := warningTime
	if refuses {
		limit = searchTime
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	wholeQueue, err := l.runSearches(limited, state, searches)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, s := range searches {
		s.merge()
		if err == nil && (wholeQueue || s.state != nil) {
			goal := "data in the fields that this version drops or changes"
			if s.migrationOnly {
				goal = "rare fields, to test the migration with them"
			}
			l.report.Notes = append(l.report.Notes, fmt.Sprintf("searched all of %s (%s) for %s", s.subject(), count(s.searched, s.noun()), goal))
		}
	}
	if err != nil && limited.Err() != nil {
		err = fmt.Errorf("the search for data in the fields that this version drops or changes took over %v; weir deploy --check-all with a longer --timeout has no such limit", limit)
	}
	if err == nil && !wholeQueue && slices.ContainsFunc(searches, func(s *search) bool { return s.state == nil }) {
		err = errors.New("too many messages are queued to search them for the fields that this version drops or changes")
	}
	if err != nil {
		// A migration is reported as unchecked anyway, and no setting could accept an unfinished search of it.
		l.fail(err, refuses && slices.ContainsFunc(searches, func(s *search) bool { return !s.migrationOnly }))
	}
	return nil
}

func (l *losses) neededSearches(ctx context.Context, states []*sample, p *pending) (searches []*search, _ error) {
	if l.change.CheckAll || l.change.Recheck {
		return nil, nil
	}
	if p.partial {
		addHandlers(p)
	}
	for _, s := range slices.Concat(states, p.sorted()) {
		whole := s.scale == 0 && s.progress.checked == s.seen && (s.state != nil || !p.partial)
		if whole || s.gone != "" || !s.checkable() {
			continue
		}
		if err := l.prepare(ctx, s); err != nil {
			return nil, err
		}
		next := &search{sample: s, accepted: map[string]bool{}, found: lossCounts{}, sampledDefaults: s.progress.echoedDefaults}
		wanted := func(path string) bool { return !l.acceptsField(next, path) }
		next.migrationOnly = len(s.progress.types.Changed) == 0 &&
			!slices.ContainsFunc(slices.Concat(s.progress.types.Removed, slices.Collect(maps.Keys(s.progress.defaults))), wanted)
		if s.mayEmpty() {
			next.outlines = map[string]int{}
		}
		if !next.migrationOnly || next.outlines != nil {
			searches = append(searches, next)
		}
	}
	return searches, nil
}

// addHandlers adds an empty sample for each handler with changed code for which no message was seen.
func addHandlers(p *pending) {
	for name, f := range p.next {
		if sameCode(p.current[name], f) || f.module.Remote() {
			continue
		}
		for _, h := range append([]functions.HandlerSpec{{}}, f.Handlers...) {
			if r := (receiver{function: name, handler: h.Name}); p.samples[r] == nil && f.rejects(h.Name, true) == "" {
				p.samples[r] = &sample{function: f, handler: h.Name, starts: p.startsRuns(name)}
			}
		}
	}
}

func (l *losses) acceptsField(s *search, path string) bool {
	accepted, known := s.accepted[path]
	if !known {
		loss := s.lossOf(deployplan.LossUnread, path)
		accepted = l.accepted.Accept(deployplan.NameOf(&loss))
		s.accepted[path] = accepted
	}
	return accepted
}

// runSearches reads the whole checkpoint, as --check-all does, one key group at a time.
func (l *losses) runSearches(ctx context.Context, state *statequery.Snapshot, searches []*search) (wholeQueue bool, _ error) {
	all := *l.change
	all.CheckAll = true
	var states []*sample
	p, buffers := newPending(&all, state), map[*sample]*search{}
	for _, s := range searches {
		buffer := &sample{function: s.function, state: s.state, handler: s.handler, limit: unlimited}
		buffers[buffer] = s
		if s.state != nil {
			states = append(states, buffer)
		} else {
			p.samples[receiver{function: s.function.Type, handler: s.handler}] = buffer
		}
	}
	drain := func() error {
		for _, buffer := range slices.Concat(states, p.sorted()) {
			values := buffer.values
			buffer.values = nil
			for i := 0; buffers[buffer] != nil && i < len(values); i++ {
				if err := l.searchValue(ctx, buffers[buffer], values[i]); err != nil {
					return err
				}
			}
		}
		return nil
	}
	if err := fill(ctx, &all, state, states, p, drain); err != nil {
		return false, err
	}
	if err := p.addQueued(ctx, state); err != nil {
		return false, err
	}
	if err := p.addUnstarted(ctx, l.change, state); err != nil {
		return false, err
	}
	return !p.partial, drain()
}

// searchValue tests a value in the next version only if it may have data in a dropped field.
func (l *losses) searchValue(ctx context.Context, s *search, v keyedValue) error {
	p := &s.progress
	s.searched++
	if s.outlines != nil {
		if err := l.searchMigration(ctx, s, v); err != nil || s.migrationOnly {
			return err
		}
	}
	testsAll := p.undeclaredDefaults || p.types.Opaque()
	suspect := testsAll
	for _, path := range p.types.dropped(v.value) {
		if suspect || l.acceptsField(s, path) {
			continue
		}
		isDefault, err := l.holdsDefault(ctx, s.sample, v, path)
		if err != nil {
			return err
		}
		suspect = !isDefault
	}
	if !suspect {
		return nil
	}
	parts, err := l.lostParts(ctx, s.sample, v)
	for _, part := range parts {
		// Unless all values are tested, other kinds of loss are left to the sample, whose counts are right.
		if testsAll || part.Kind == deployplan.LossUnread && !l.acceptsField(s, part.Field) {
			s.found.count(s.sample, part, v)
		}
	}
	return err
}

// merge replaces the counts of the sample with those of the search.
func (s *search) merge() {
	p := &s.progress
	for f, loss := range s.found {
		loss.Checked = s.searched
		if f.Kind == deployplan.LossDropped {
			loss.Checked = s.converted
		}
		// The rules before 0.6.0 refuse a field that the sample has shown to be unread, with any value.
		loss.inSample = p.found[f] != nil && p.found[f].inSample || loss.inSample && s.sampledDefaults
		p.found[f] = loss
	}
}

// noteDefault records an unread field that holds its default in one value.
func (p *progress) noteDefault(part lostPart, declared bool) {
	if p.defaults == nil {
		p.defaults = map[string]bool{}
	}
	if len(p.defaults) < maxNames {
		p.defaults[part.Field] = true
	}
	p.undeclaredDefaults = p.undeclaredDefaults || !declared
	p.echoedDefaults = p.echoedDefaults || !part.declared
}
