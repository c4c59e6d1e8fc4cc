package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
)

// Repair is an operator's request to reset, move or delete a run, or to allow steps before which it has paused.
type Repair struct {
	// ToStep is the first step that a reset discards. 1 restarts the run.
	ToStep uint32 `json:"toStep,omitempty"`
	// NewKeys is nil unless the operator has decided which steps must take effect again.
	NewKeys *StepSet `json:"newKeys,omitempty"`
	Purge   bool     `json:"purge,omitempty"`
	Force   bool     `json:"force,omitempty"` // a purge kills an unfinished run, and a move or reset accepts lost fields
	// Allow lets the steps of NewKeys take effect, and gives each step of SameKeys the key of a planned one.
	Allow    bool              `json:"allow,omitempty"`
	SameKeys map[uint32]uint32 `json:"sameKeys,omitempty"`
	// Deliver, with Allow, lets the run send a message in spite of [ErrUnread].
	Deliver bool `json:"deliver,omitempty"`
	// Move asks the host to put the run on the current code, or with DryRun, to report whether it can.
	Move bool `json:"move,omitempty"`
	// Finished, with Move, also admits a finished run, whose code still answers queries.
	Finished bool `json:"finished,omitempty"`
	DryRun   bool `json:"dryRun,omitempty"`

	// The repair is refused unless the run has this ID, so it takes effect at most once.
	Run uint64 `json:"run"`
	// Statuses, unless it is empty, must include that of the run.
	Statuses []Status `json:"statuses,omitempty"`
	// Edition is that of the current code, which a restarted run gets.
	Edition abi.Edition `json:"-"`
}

// StepSet selects steps by number.
type StepSet struct {
	All   bool     `json:"all,omitempty"`
	Steps []uint32 `json:"steps,omitempty"`
}

func (s *StepSet) all() bool { return s != nil && s.All }

func (s *StepSet) has(step uint32) bool { return s != nil && (s.All || slices.Contains(s.Steps, step)) }

// What happens if the code makes a discarded step again.
const (
	RepeatAgain   = "again"    // it takes effect again
	RepeatSameKey = "same-key" // the request has its earlier Idempotency-Key
	RepeatNewKey  = "new-key"  // the request has a new one
	RepeatJoin    = "join"     // the run gets the result of the existing child
)

// Effect is a discarded step that has acted outside the run. It has no Input or Result.
type Effect struct {
	Step
	Repeat string
}

func (e *Effect) reused() bool { return e.Repeat == RepeatSameKey || e.Repeat == RepeatJoin }

// Plan describes what a repair does to a run.
type Plan struct {
	Discarded int // steps
	Signals   int // received signals and updates that a reset puts back, or unread ones that a purge deletes
	Effects   []Effect
	Notes     []string
	Refusal   string // why the repair cannot be made, or empty
	Warning   string `json:",omitempty"` // what the current code loses of the run's values, if that is no refusal
	Finished  bool   `json:",omitempty"` // a move is refused only because the run has finished

	edition    abi.Edition // whose rules the repaired run follows
	rewind     *rewind
	heirs      []discardedStep
	clientKeys clientKeys
	operations map[uint64]uint32 // the first step of each Command.operation
	generated  map[string]bool   // see generatedKeys
}

func (p *Plan) refuse(format string, args ...any) {
	p.Refusal = cmp.Or(p.Refusal, fmt.Sprintf(format, args...))
}

func (p *Plan) note(text string) {
	if !slices.Contains(p.Notes, text) {
		p.Notes = append(p.Notes, text)
	}
}

// Plan decides a repair without changing the run. key is the run's key, and get reads its values.
// now and retention are as in a [Machine].
func (how *Repair) Plan(r *Run, key []byte, get func(ID) []byte, now, retention int64) *Plan {
	p := &Plan{operations: map[uint64]uint32{}, edition: r.Edition}
	if how.ToStep == 1 {
		p.edition = max(r.Edition, how.Edition)
	}
	switch {
	case r.ID != how.Run || len(how.Statuses) > 0 && !slices.Contains(how.Statuses, r.Status):
		p.refuse("the run has changed since the last checkpoint; describe it, and repeat the command if it still applies")
	case how.Move:
		if r.Status == NotStarted {
			p.refuse("the run is %s, so it has no code left to run", r.Status)
		} else if r.Status.Finished() && !how.Finished {
			p.Finished = true
			p.refuse("the run is %s, so its code only answers queries; to move it for those, use --finished", r.Status)
		}
	case how.Allow && how.Deliver:
		p.planDelivery(r)
	case how.Allow:
		p.planAllowance(how, r)
	case how.Purge:
		p.Discarded = int(r.Steps)
		p.Signals = len(slices.DeleteFunc(slices.Clone(r.Inbox), func(q Queued) bool { return q.Signal == nil }))
		if !how.Force && (r.Status == Running || r.Status == Paused) {
			p.refuse("the run is %s; cancel it first, or use --force to end it without compensation", r.Status)
		}
	case r.Erased():
		p.refuse(erasedCause)
	case r.Status == NotStarted:
		p.refuse("the run has not started")
	case how.ToStep < 1 || how.ToStep > r.Steps+1:
		p.refuse("the run has %d step(s), so the step must be from 1 to %d", r.Steps, r.Steps+1)
	default:
		w, err := newRewind(r, get, how.ToStep)
		if err != nil {
			p.refuse("%v; purge the run", err)
			return p
		}
		p.rewind, p.Discarded, p.Signals = w, int(r.Steps+1-how.ToStep), w.putBack
		if step := w.lostResult(); step != 0 {
			p.refuse("the run did not record the outcome of step %d; reset it to that step or an earlier one", step)
		}
		if w.cancelled {
			p.note("The run stays cancelled.")
		} else if r.Cancelled {
			p.note("The run's cancellation is withdrawn.")
		}
		if p.edition.ChecksRepairs() && !how.NewKeys.all() {
			p.note("The run pauses before any other request or child, until it has repeated these and then gets a new signal or ends a sleep.")
		}
		if !how.NewKeys.all() && slices.ContainsFunc(r.lineage.discarded, discardedStep.isOutstanding) {
			p.note("Steps that an earlier repair discarded also keep their keys, unless you pass --new-keys all.")
		}
		if !p.edition.KeepsOwnKeys() {
			p.generated = generatedKeys(r, key, w.journal)
		}
		p.listEffects(how, now-cmp.Or(retention, DefaultRetention))
	}
	return p
}

// listEffects decides the key of each discarded step. Children that ended by the time expired are gone.
func (p *Plan) listEffects(how *Repair, expired int64) {
	r, history := p.rewind.run, p.rewind.history()
	steps := Steps(r, history)
	latest := map[[2]string]uint32{} // the last step that started each child
	for _, s := range steps {
		if s.Kind == "child" {
			latest[[2]string{s.Name, s.Key}] = s.Number
		}
	}
	var timed uint32 // the first reused step that contains the clock
	clock, made := clockReadings{}, uint32(0)
	for i := range history {
		if made >= how.ToStep-1 {
			clock.add(history[i].Event.Time)
		}
		for _, c := range history[i].Commands {
			made = max(made, c.Step)
			p.noteClientKey(&c)
			if c.Step < how.ToStep || !hasEffect(&c.Record) {
				continue
			}
			e := Effect{Step: steps[c.Step-1], Repeat: RepeatAgain}
			e.Input, e.Result = nil, nil
			heirs := len(p.heirs)
			if c.Kind == abi.RecordRequest && !isRead(&c.Record) {
				p.planRequest(how, &e, &c)
			} else if c.keepsKey() {
				replaced := r.Edition.RestartsChildren() && latest[[2]string{e.Name, e.Key}] != e.Number
				p.planChild(how, &e, &c, replaced || e.Status != waiting && e.Finished <= expired)
			}
			if len(p.heirs) > heirs && heirs < maxDescribed {
				p.heirs[heirs].text = []byte(c.String())
			}
			if e.reused() && !p.edition.ChecksRepairs() && (clock.occurIn(steps[c.Step-1].Input) || clock.occurIn(c.Key)) {
				timed = cmp.Or(timed, c.Step)
			}
			p.Effects = append(p.Effects, e)
		}
	}
	p.checkKeys(how, timed)
}

// checkKeys validates the operator's choice of keys, or requires one. Any choice settles all doubts,
// so the refusal lists all of them.
func (p *Plan) checkKeys(how *Repair, timed uint32) {
	var doubts []string
	if timed != 0 {
		doubts = append(doubts, fmt.Sprintf("step %d seems to contain the run's clock, so it would differ and take effect again unless you reset to a later step", timed))
		p.note(fmt.Sprintf("Step %d seems to contain the run's clock. If it does, it differs and takes effect again.", timed))
	}
	if earlier, later := p.possibleUndo(); later != 0 {
		doubts = append(doubts, fmt.Sprintf("step %d would not take effect again, but step %d or a later one may have undone it, as a refund does", earlier, later))
	}
	if how.NewKeys == nil {
		if len(doubts) > 0 {
			p.refuse("%s; if a step was undone, discard it and name it with --new-keys STEPS or all, and otherwise pass --new-keys none", strings.Join(doubts, "; "))
		}
		return
	}
	for _, step := range how.NewKeys.Steps {
		if !slices.ContainsFunc(p.Effects, func(e Effect) bool { return e.Number == step }) {
			p.refuse("--new-keys names step %d, which is not among the discarded effects", step)
		}
	}
}

// possibleUndo returns the first effect that the repaired run relies on, and the first discarded effect
// after it, or zeros. A journal cannot tell a refund from a shipment: code can decide on either
// without a failed step or a shield. A run that stays stopped does not rely on its kept steps.
func (p *Plan) possibleUndo() (earlier, later uint32) {
	w := p.rewind
	reused := map[uint32]bool{}
	for i := range p.Effects {
		reused[p.Effects[i].Number] = p.Effects[i].reused()
	}
	for i := range w.journal {
		for _, c := range w.journal[i].Commands {
			switch {
			case !hasEffect(&c.Record) || isRead(&c.Record) || p.firstAttempt(&c) != c.Step:
			case c.Step >= w.to && earlier != 0:
				return earlier, c.Step
			case c.Step < w.to && !w.cancelled && !w.past.Run.stopped, reused[c.Step]:
				earlier = cmp.Or(earlier, c.Step)
			}
		}
	}
	return 0, 0
}

func isRead(c *abi.Record) bool {
	return c.Kind == abi.RecordRequest && (string(c.Aux) == "GET" || string(c.Aux) == "HEAD")
}

func hasEffect(c *abi.Record) bool {
	return isStep(c.Kind) && c.Kind != abi.RecordSleep && c.Kind != abi.RecordWait && !isRefused(c)
}

func (p *Plan) planRequest(how *Repair, e *Effect, c *Command) {
	if c.ownKey() != nil && !p.generated[string(c.ownKey())] {
		p.planChosenKey(how, e, c)
		return
	}
	if c.ownKey() != nil {
		p.note("The Idempotency-Key of a fetch seems to come from random numbers or the clock. If that request has changed, it gets a new key and takes effect again.")
	}
	if len(c.ownKey()) >= keyPreviewBytes && !how.NewKeys.has(p.firstAttempt(c)) {
		p.refuse("the idempotency key of step %d was too long to keep; reset to a later step, or let it take effect again with --new-keys", c.Step)
	}
	d := discardedStep{hash: c.Hash}
	e.Repeat = RepeatNewKey
	if first := p.firstAttempt(c); first != c.Step {
		if first < how.ToStep || !how.NewKeys.has(first) {
			e.Repeat = RepeatSameKey
		}
		if e.Repeat == RepeatSameKey && how.NewKeys.has(c.Step) {
			p.refuse("step %d is a retry of step %d and has its key; discard that step too, and name it with --new-keys", c.Step, first)
		}
		return
	}
	switch failed := firstAttempt(&c.Record); {
	case how.NewKeys.has(c.Step):
	case failed != c.Step && failed >= how.ToStep:
		p.refuse("step %d retried step %d with another idempotency key, so both could take effect; reset to step %[1]d or a later one, or name both with --new-keys", c.Step, failed)
	case !c.derivedKey:
		p.refuse("an earlier release sent step %d and did not keep its idempotency key; reset to a later step, or let it take effect again with --new-keys", c.Step)
	default:
		e.Repeat, d.origin, d.unsettled = RepeatSameKey, p.rewind.run.originOf(c.Step, c.position), e.Status != Completed.String()
		d.ownKey, d.callee = c.ownKey(), p.rewind.run.calleeOf(c)
		p.note("A request keeps its key only if it is identical. The service may then return its stored response, even if that was a refusal or was undone later; see --new-keys.")
	}
	p.heirs = append(p.heirs, d)
}

// planChosenKey is planRequest for a request whose key the code chose.
func (p *Plan) planChosenKey(how *Repair, e *Effect, c *Command) {
	if how.NewKeys.has(c.Step) && !how.NewKeys.all() {
		p.refuse("the code chose the idempotency key of step %d; to let it take effect again, change the key in the code, and omit the step from --new-keys", c.Step)
	}
	e.Repeat = RepeatSameKey
	p.note("An Idempotency-Key that the code chose is sent as written, even for a changed request or with --new-keys all. The step takes effect again only if the code chooses another key.")
	r, first, unsettled := p.rewind.run, p.firstAttempt(c), e.Status != Completed.String()
	if first != c.Step { // the attempts of one operation have one heir
		i := slices.IndexFunc(p.heirs, func(d discardedStep) bool { return d.hash == c.Hash && d.hasKeyOf(c) })
		if i >= 0 {
			p.heirs[i].unsettled = p.heirs[i].unsettled || unsettled
		}
		if i >= 0 || !p.edition.ChecksRepairs() {
			return
		}
	}
	p.heirs = append(p.heirs, discardedStep{origin: r.originOf(c.Step, c.position), hash: c.Hash, unsettled: unsettled, ownKey: c.ownKey()})
}

func (p *Plan) planChild(how *Repair, e *Effect, c *Command, gone bool) {
	d := discardedStep{hash: c.Hash}
	switch {
	case how.NewKeys.has(c.Step):
		if !gone && !p.edition.RestartsChildren() {
			p.note("In edition 1, a child with a key runs again only if you purge it first.")
		}
	case gone:
		p.refuse("the child of step %d has expired or was replaced; reset to a later step, or let it run again with --new-keys", c.Step)
	default:
		e.Repeat, d.origin, d.unsettled = RepeatJoin, p.rewind.run.originOf(c.Step, c.position), true
		if e.Status != Completed.String() && e.Status != waiting {
			p.note("A child that failed or was cancelled returns the same error, unless you repair it first.")
		}
	}
	p.heirs = append(p.heirs, d)
}

// Purge deletes a run that has finished or has not started, so that its key can start a new one.
func (m *Machine) Purge() {
	r := &m.Run
	m.discard(func(Queued) bool { return true })
	m.deleteJournal()
	*r = Run{ID: r.ID, clock: r.clock, pinned: r.pinned, Ordered: m.Config.Ordered} // in a shadow, the next ID derives from this one
	m.Forget()
}
