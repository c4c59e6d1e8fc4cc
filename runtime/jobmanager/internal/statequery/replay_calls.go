package statequery

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
)

// maxRelated limits the calls that are shown beside one call.
const maxRelated = 10

// CallQuery selects held calls, and the calls that a replay has not made.
type CallQuery struct {
	replayplan.CallFilter
	Job    *functions.Job // has the destinations of held calls
	Limit  int            // of each list
	Bodies bool           // they may hold credentials

	onlyHeld bool
}

var replayedCalls = stored.Filter{Kinds: []*stored.Kind{stored.ServiceCall, stored.UnmadeCall, stored.DecidedCall}}

// ReplayCalls compares the calls of a replay with those from before its restore.
func (c *Snapshot) ReplayCalls(ctx context.Context, q CallQuery) (replayplan.Calls, error) {
	all := replayplan.Calls{
		Held: []replayplan.HeldCall{}, Unmade: []replayplan.EarlierCall{}, Decided: []replayplan.DecidedCall{},
		Gap: c.Manifest.Report.Counts[string(report.Gap)] > 0,
	}
	err := c.Scan(ctx, replayedCalls, func(group stored.Group) error { return c.addCalls(&all, q, group) })
	if r := c.Manifest.Report; err == nil && r.Open() && r.HoldsCalls && all.TotalUnmade > 0 && !all.Unsettled {
		all.Unsettled, err = c.stillRepeats(ctx)
	}
	slices.SortFunc(all.Held, func(a, b replayplan.HeldCall) int { return compareCalls(&a.Call, &b.Call) })
	slices.SortFunc(all.Decided, func(a, b replayplan.DecidedCall) int { return compareCalls(&a.Call, &b.Call) })
	slices.SortStableFunc(all.Unmade, func(a, b replayplan.EarlierCall) int { return compareCalls(&a.Call, &b.Call) })
	return all, err
}

func (c *Snapshot) addCalls(all *replayplan.Calls, q CallQuery, group stored.Group) error {
	g := callGroup{CallQuery: q, expires: c.Manifest.Report.Expires, all: all, callers: map[[2]string]*caller{}}
	err := stored.Each(g.add)(group)
	for _, pair := range g.pairings {
		pair()
	}
	return err
}

// ExportCalls yields all held calls of ReplayCalls, one key group at a time. Those of a key are in the
// order in which they were held.
func (c *Snapshot) ExportCalls(ctx context.Context, q CallQuery, yield func(replayplan.HeldCall) bool) error {
	q.Limit, q.onlyHeld = math.MaxInt, true
	return c.Scan(ctx, replayedCalls, func(group stored.Group) error {
		var calls replayplan.Calls
		if err := c.addCalls(&calls, q, group); err != nil {
			return err
		}
		slices.SortFunc(calls.Held, func(a, b replayplan.HeldCall) int {
			return cmp.Or(a.HeldAt.Compare(b.HeldAt), compareCalls(&a.Call, &b.Call))
		})
		for _, call := range calls.Held {
			if !yield(call) {
				return errStop
			}
		}
		return nil
	})
}

// EachDecision visits the recorded decisions on held calls. status is 0 unless the call was completed.
func (c *Snapshot) EachDecision(ctx context.Context, visit func(id []byte, action string, status int)) error {
	return c.Scan(ctx, stored.Filter{Kinds: []*stored.Kind{stored.DecidedCall}}, stored.Each(func(e *stored.Entry) error {
		d, err := sentcall.Parse[sentcall.Decided](e.Value)
		if err != nil {
			return e.Damaged()
		}
		visit(e.Item, d.Action, d.Status)
		return nil
	}))
}

// EachHeldCall visits the entries of the held calls that a filter selects.
func (c *Snapshot) EachHeldCall(ctx context.Context, f replayplan.CallFilter, visit func(*stored.Entry)) error {
	q := CallQuery{CallFilter: f}
	return c.Scan(ctx, stored.Filter{Kinds: []*stored.Kind{stored.ServiceCall}}, stored.Each(func(e *stored.Entry) error {
		call, _, err := q.held(e)
		if call != nil && q.selectsHeld(call) {
			visit(e)
		}
		return err
	}))
}

func compareCalls(a, b *replayplan.Call) int {
	return cmp.Or(cmp.Compare(a.Function, b.Function), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Path, b.Path), cmp.Compare(a.ID, b.ID))
}

func (q *CallQuery) describe(e *stored.Entry, id []byte, c *sentcall.Call) replayplan.Call {
	function, key := functions.UserAddress(e.Function, e.Owner)
	call := replayplan.Call{ID: string(id), Function: function.String(), Key: string(key), Service: c.Service, Method: c.Method, Path: c.Path, OwnKey: c.OwnKey, Size: c.Size}
	if q.Bodies {
		call.Body = bytes.Clone(c.Body[:min(len(c.Body), sentcall.MaxBody)])
	}
	return call
}

func (q *CallQuery) selects(c *replayplan.Call) bool {
	is := func(wanted, value string) bool { return wanted == "" || wanted == value }
	return (len(q.IDs) == 0 || slices.Contains(q.IDs, c.ID)) && is(q.Service, c.Service) && is(q.Function, c.Function) && is(q.Key, c.Key)
}

func (q *CallQuery) selectsHeld(c *replayplan.HeldCall) bool {
	return q.selects(&c.Call) && (q.Reason == "" || q.Reason == string(c.Reason)) && (q.Until.IsZero() || !c.HeldAt.After(q.Until))
}

// held decodes a pending call, and returns nil unless it is held.
func (q *CallQuery) held(e *stored.Entry) (*replayplan.HeldCall, sentcall.Review, error) {
	review, err := e.Delayed.Review()
	pending, unread := e.Delayed.Call()
	if err != nil || unread != nil {
		return nil, review, e.Damaged()
	}
	if review.Held == "" {
		return nil, review, nil
	}
	body := e.Delayed.Message.Value
	return &replayplan.HeldCall{HeldAt: time.UnixMilli(review.HeldAt).UTC(), Reason: review.Held, Call: q.describe(e, e.Delayed.Token, &sentcall.Call{
		Service: pending.Service, Method: pending.Method, Path: strings.TrimSuffix(pending.Path, sentcall.HeldMark),
		OwnKey: sentcall.OwnKey(e.Delayed.Message.Ext), Body: body, Size: len(body),
	})}, review, nil
}

// earlierCalls returns each time that a call was sent.
func earlierCalls(c replayplan.Call, history sentcall.History) (calls []replayplan.EarlierCall) {
	for _, s := range history {
		call := replayplan.EarlierCall{Call: c, Outcome: s.Outcome, Status: s.Status, By: s.By}
		call.To = s.To
		if s.At != 0 {
			call.Time = time.UnixMilli(s.At).UTC()
		}
		calls = append(calls, call)
	}
	return calls
}

// caller has the calls of one address by their sentcall.Call.Cause, which is empty if it is unknown.
type caller struct {
	unmade map[string][]replayplan.EarlierCall
	made   map[string][]replayplan.Replacement // held or decided; none has an empty cause

	// The unmade calls by their cause, or by "" if no made call has it. A key can have 100,000 calls, so
	// they are sorted only once.
	candidates map[string]*candidates
}

// candidates are earlier calls, oldest first.
type candidates struct {
	all    []replayplan.EarlierCall
	byPath map[[2]string][]replayplan.EarlierCall // by method and path
}

func (k *caller) sortCandidates() {
	k.candidates = map[string]*candidates{}
	for cause, calls := range k.unmade {
		if k.made[cause] == nil {
			cause = ""
		}
		if k.candidates[cause] == nil {
			k.candidates[cause] = &candidates{byPath: map[[2]string][]replayplan.EarlierCall{}}
		}
		k.candidates[cause].all = append(k.candidates[cause].all, calls...)
	}
	for _, s := range k.candidates {
		slices.SortStableFunc(s.all, func(a, b replayplan.EarlierCall) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID)) })
		for _, e := range s.all {
			path := [2]string{e.Method, e.Path}
			s.byPath[path] = append(s.byPath[path], e)
		}
	}
}

// nearest returns the first candidates other than c, starting with those to its path. s may be nil.
func (s *candidates) nearest(c *replayplan.Call) (calls []replayplan.EarlierCall) {
	if s == nil {
		return nil
	}
	for wanted, list := range [][]replayplan.EarlierCall{s.byPath[[2]string{c.Method, c.Path}], s.all} {
		for i := 0; i < len(list) && len(calls) < maxRelated; i++ {
			if list[i].ID != c.ID && distance(c, &list[i].Call) == wanted {
				calls = append(calls, list[i])
			}
		}
	}
	return calls
}

// compare returns the calls that c may replace.
func (k *caller) compare(c *replayplan.Call, cause string, identical []replayplan.EarlierCall) replayplan.Comparison {
	if k.candidates == nil {
		k.sortCandidates()
	}
	if cause != "" {
		identical = append(identical, k.candidates[cause].nearest(c)...)
	}
	return replayplan.Comparison{Earlier: identical, Unpaired: k.candidates[""].nearest(c)}
}

// instead returns the calls that may replace c.
func (k *caller) instead(c *replayplan.Call, cause string) []replayplan.Replacement {
	calls := slices.Clone(k.made[cause])
	slices.SortFunc(calls, func(a, b replayplan.Replacement) int {
		return cmp.Or(distance(c, &a.Call)-distance(c, &b.Call), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Action, b.Action))
	})
	return slices.Clone(calls[:min(len(calls), maxRelated)])
}

// distance only orders a list, so that the calls to the same path come first.
func distance(a, b *replayplan.Call) int {
	if a.Method == b.Method && a.Path == b.Path {
		return 0
	}
	return 1
}

// callGroup adds the calls of one key group to a result.
type callGroup struct {
	CallQuery
	expires  int64 // of the report
	all      *replayplan.Calls
	callers  map[[2]string]*caller // by function and key
	pairings []func()              // complete the listed calls after the whole group has been added
}

func (g *callGroup) callerOf(c *replayplan.Call) *caller {
	address := [2]string{c.Function, c.Key}
	if g.callers[address] == nil {
		g.callers[address] = &caller{unmade: map[string][]replayplan.EarlierCall{}, made: map[string][]replayplan.Replacement{}}
	}
	return g.callers[address]
}

func (g *callGroup) addMade(c replayplan.Call, cause, action string) *caller {
	k := g.callerOf(&c)
	if cause != "" {
		c.Body = nil
		k.made[cause] = append(k.made[cause], replayplan.Replacement{Call: c, Action: action})
	}
	return k
}

func (g *callGroup) add(e *stored.Entry) error {
	switch e.Kind {
	case stored.ServiceCall:
		return g.addHeld(e)
	case stored.DecidedCall:
		return g.addDecided(e)
	}
	return g.addUnmade(e)
}

// lists reports whether an entry with the call c is selected. Those of an earlier report are not.
func (g *callGroup) lists(e *stored.Entry, c *replayplan.Call) bool {
	return !g.onlyHeld && e.Expires == g.expires && g.selects(c) && g.Reason == ""
}

func (g *callGroup) addHeld(e *stored.Entry) error {
	call, review, err := g.held(e)
	g.all.Unsettled = g.all.Unsettled || call != nil || review.Allowed != 0
	if call == nil {
		return err
	}
	call.To = sentcall.Destination(g.Job.Service(call.Service))
	all, cause, identical := g.all, string(review.Cause), call.Call
	k := g.addMade(call.Call, cause, "")
	if !g.selectsHeld(call) {
		return nil
	}
	all.TotalHeld++
	if call.HeldAt.After(all.LastHeldAt) {
		all.LastHeldAt = call.HeldAt
	}
	if call.Reason == replayplan.Changed { // the body may be what has changed
		identical.Body, identical.Size = nil, 0
	}
	if at := len(all.Held); at < g.Limit {
		all.Held = append(all.Held, *call)
		g.pairings = append(g.pairings, func() {
			all.Held[at].Comparison = k.compare(&call.Call, cause, earlierCalls(identical, review.Earlier))
		})
	}
	return nil
}

func (g *callGroup) addDecided(e *stored.Entry) error {
	d, err := sentcall.Parse[sentcall.Decided](e.Value)
	if err != nil {
		return e.Damaged()
	}
	all, cause, call := g.all, string(d.Cause), g.describe(e, e.Item, &d.Call)
	call.To = d.To
	k := g.addMade(call, cause, d.Action)
	if !g.lists(e, &call) {
		return nil
	}
	all.TotalDecided++
	if at := len(all.Decided); at < g.Limit {
		all.Decided = append(all.Decided, replayplan.DecidedCall{Call: call, Action: d.Action, Status: d.Status, DecidedAt: time.UnixMilli(d.At).UTC()})
		before := slices.DeleteFunc(d.History, func(s sentcall.Send) bool { return s.At == d.At && s.By == replayplan.ByOperator })
		g.pairings = append(g.pairings, func() { all.Decided[at].Comparison = k.compare(&call, cause, earlierCalls(call, before)) })
	}
	return nil
}

func (g *callGroup) addUnmade(e *stored.Entry) error {
	sent, err := sentcall.Parse[sentcall.Call](e.Value)
	if err != nil {
		return e.Damaged()
	}
	all, cause, call := g.all, string(sent.Cause), g.describe(e, e.Item, &sent)
	k, sends := g.callerOf(&call), earlierCalls(call, sent.History)
	k.unmade[cause] = append(k.unmade[cause], sends...)
	if !g.lists(e, &call) {
		return nil
	}
	all.TotalUnmade += len(sends)
	for _, send := range sends {
		if at := len(all.Unmade); at < g.Limit {
			all.Unmade = append(all.Unmade, send)
			g.pairings = append(g.pairings, func() { all.Unmade[at].Instead = k.instead(&call, cause) })
		}
	}
	return nil
}
