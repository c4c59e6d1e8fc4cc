package remote

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/statestore"
)

// batchBytes closes a batch. Many HTTP servers accept at most 1 MiB by default.
const batchBytes = 512 << 10

var errNotStarted = fmt.Errorf("%w: the service could not start a handler in half of the call timeout", statefun.ErrUnavailable)

// call is one request. Its worker sets response and err, and reads only request and the function's
// name.
type call struct {
	address *address
	count   int             // number of messages, from the start of the address's pending ones
	schema  statefun.Schema // the states in the request
	state   []byte          // the stored state that the request was built from
	expires int64           // of that state
	sent    int64           // Unix milliseconds
	stale   bool            // an operator has changed the state since
	// lastSuccess is function.lastSuccess of the first message at the start of the call.
	lastSuccess int64

	caller    []byte                             // the ID of the statefun.Caller of its only message, or nil
	replies   bool                               // its only message takes a reply
	readOnly  bool                               // the response says that the handler is
	terminal  *statefun.Terminal                 // in the response
	logs      []logLine                          // in the response, if it has only one message
	described func(statefun.Schema, error) error // set only by Describe

	request, response []byte
	err               error
}

// pick reserves connections for ready addresses, taking turns between functions.
func (d *Dispatcher) pick() {
	d.starting = d.starting[:0]
	for skipped := 0; skipped < len(d.waiting) && len(d.starting) < callsPerTurn; {
		f := d.waiting[0]
		d.waiting = slices.Delete(d.waiting, 0, 1)
		if skipped++; f.endpoint.hasRoom() && f.health.admit(d.Scope.Steady) {
			d.starting = append(d.starting, f.ready[0])
			f.ready[0], f.ready = nil, f.ready[1:]
			f.endpoint.calls++
			skipped = 0
		}
		if len(f.ready) > 0 {
			d.waiting = append(d.waiting, f)
		}
	}
}

func (d *Dispatcher) startCalls() error {
	if d.pick(); len(d.starting) == 0 {
		return nil
	}
	defer clear(d.starting)
	d.Scope.Worked = true
	d.Scope.Stats.Warm.Store(true)
	d.entries = d.entries[:0]
	for _, a := range d.starting {
		d.entries = append(d.entries, d.entry(a))
	}
	d.entries = d.State.Fitting(d.entries)
	if err := d.State.Read(d.Scope.Now, d.entries); err != nil {
		return err
	}
	var refused []*call // handled last, because a state write invalidates the entries
	for i, a := range d.starting {
		f := a.function
		f.endpoint.calls-- // the reservation
		if d.postpone(a) {
			continue
		}
		if err := d.selectBatch(a); err != nil {
			return err
		}
		if len(d.messages) == 0 || i >= len(d.entries) || !f.endpoint.hasRoom() {
			d.schedule(a)
			continue
		}
		c := &call{
			address: a, count: len(d.messages), schema: f.schema, lastSuccess: f.lastSuccess(&d.messages[0]),
			state: bytes.Clone(d.entries[i].Value), expires: d.entries[i].Expires, sent: d.Scope.Cutoff(),
		}
		if c.err = d.encode(c); c.err != nil {
			refused = append(refused, c)
			continue
		}
		d.start(c)
	}
	for _, c := range refused {
		if err := d.fail(c, c.err); err != nil {
			return err
		}
	}
	return nil
}

func (d *Dispatcher) start(c *call) {
	e := c.address.function.endpoint
	e.calls, e.bytes = e.calls+1, e.bytes+len(c.request)
	d.pool.Start(c)
}

// selectBatch sets d.messages to an address's next batch. It drops repeated requests, whose
// original may have been in flight when they arrived. A request with an Idempotency-Key therefore
// always starts a batch. If the job uses event time, so does a new time, because a response does not
// say which message caused which effect. For the same reason, a step of a held request runs alone,
// and so does a message whose identity matters, unless the endpoint is described: its SDK is known to
// name the message of each effect, which apply honors except for a window's results. A request that
// takes a reply runs alone because its terminal error must discard only its own effects.
func (d *Dispatcher) selectBatch(a *address) error {
	spec := a.function.endpoint.spec
	limit, room := a.retry.batchLimit(spec.MaxBatch), min(batchBytes, spec.MaxBytes/2)
	identified, replied := d.Scope.Secret != nil && d.usesIdentity(), false
	if d.Scope.Plan.Functions[a.function.target].HistoryOf(a.key) != nil { // a response has only the final state
		limit = 1
	}
	d.messages = d.messages[:0]
	for rest := a.pending; len(rest) > 0 && len(d.messages) < limit; {
		n := len(d.messages)
		d.messages = append(d.messages, nextMessage(&rest))
		m := &d.messages[n]
		keyed := m.Kind == functions.KindRequest && functions.Ext(m.Ext, functions.TagIdempotency) != nil && !mustRead(m)
		linked := functions.Ext(m.Ext, tags.Link) != nil || functions.Ext(d.messages[0].Ext, tags.Link) != nil
		otherFiring := string(functions.Ext(m.Ext, functions.TagFiring)) != string(functions.Ext(d.messages[0].Ext, functions.TagFiring))
		otherLoad := d.Scope.Loading && (!loading.SameMark(m.Ext, d.messages[0].Ext) || !d.Scope.SharesWriteTime(&d.messages[0], m))
		alone := identified && (!spec.Described() || functions.Ext(m.Ext, functions.TagFiring) != nil)
		otherCause := d.Scope.Secret != nil && (alone || identity.IsQuiet(m.Ext) != identity.IsQuiet(d.messages[0].Ext))
		replied = replied || a.function.endpoint.repliesTo(m) || d.effects.WasRefused(m)
		if room -= m.Size(); n > 0 && (keyed || replied || otherCause || linked || otherFiring || otherLoad || room < 0 || d.Scope.Watermarks != nil && m.Time != d.messages[0].Time) {
			d.messages = d.messages[:n]
			break
		}
		if !keyed {
			continue
		}
		switch duplicate, err := d.effects.Deduplicate(nil, m); {
		case err != nil:
			return err
		case duplicate:
			d.consume(a, d.messages)
			d.messages = d.messages[:0]
		}
	}
	return nil
}

func (d *Dispatcher) usesIdentity() bool {
	p := d.Scope.Plan
	for i := range p.Functions {
		if p.Functions[i].Workflow != nil {
			return true
		}
	}
	return len(p.Job.Services) > 0 || p.HasRemoteIDs
}

// nextMessage removes the first of the messages that add has encoded.
func nextMessage(pending *[]byte) (m functions.Message) {
	n, err := functions.ParseMessage(*pending, &m)
	if err != nil {
		panic(fmt.Sprintf("remote: decode a pending message: %v", err))
	}
	*pending = (*pending)[n:]
	return m
}

// encode builds the request for d.messages.
func (d *Dispatcher) encode(c *call) error {
	f := c.address.function
	extended := f.endpoint.extended()
	c.replies = f.endpoint.repliesTo(&d.messages[0])
	d.request.Reset(d.protocolAddress(f.target, c.address.key))
	if err := d.values.Decode(c.state, c.sent); err != nil {
		return err
	}
	if extended {
		d.request.Extend(d.values, d.config, d.Scope.Now)
	} else if err := d.values.AddTo(&d.request, c.schema); err != nil {
		return err
	}
	for i := range d.messages {
		m := &d.messages[i]
		argument := statefun.TypedValue{Type: functions.Ext(m.Ext, functions.TagType), Present: true, Bytes: m.Value}
		if len(argument.Type) == 0 {
			argument.Type = []byte(statefun.BytesType)
		}
		if f.endpoint.replies() && statefun.Malformed(argument.Type, m.Value) { // the SDKs may read it as 0
			return fmt.Errorf("the message has the type %s, but not its Protobuf wrapper; send plain text without this type", argument.Type)
		}
		caller, route := d.protocolAddress(m.Sender, m.SenderKey), f.endpoint.routeOf(m)
		if extended {
			d.request.RoutedInvocation(caller, argument, route)
			continue
		}
		if route.Handler != nil { // the service would run its only handler
			return fmt.Errorf("the message is for the handler %.255q, but the endpoint no longer has protocol: weir", route.Handler)
		}
		if f.endpoint.repliesTo(m) {
			c.caller = []byte(rand.Text()) // a caller that the function has stored must match no later one
			caller = statefun.Caller(c.caller)
		} else if held.Caller(m) != nil {
			return errors.New("a workflow awaits a reply, but the endpoint no longer has replies: true")
		}
		d.request.Invocation(caller, argument)
	}
	if extended {
		d.request.Announce(d.terms(c))
	}
	if size, limit := d.request.Len(), f.endpoint.spec.MaxBytes; size > limit {
		return fmt.Errorf("the request of %d bytes is larger than payload_max_bytes (%d)", size, limit)
	}
	c.request = d.request.Bytes()
	return nil
}

// terms returns what the request for d.messages announces.
func (d *Dispatcher) terms(c *call) statefun.Terms {
	e := c.address.function.endpoint
	t := statefun.Terms{Capabilities: statefun.CanSplit, Timeout: e.timeout().Milliseconds(), Skew: e.skew}
	if e.spec.Described() {
		t.IDs = d.encodeIDs()
	}
	t.Capabilities |= e.logCapability()
	t.Types, t.Drops = c.address.function.types, c.address.function.drops
	return t
}

func (d *Dispatcher) protocolAddress(function uint16, key []byte) statefun.Address {
	if function == functions.NoSender {
		return statefun.Address{}
	}
	f := &d.Scope.Plan.Functions[function]
	slash := len(f.Name.Namespace)
	a := statefun.Address{Namespace: f.NameBytes[:slash], Name: f.NameBytes[slash+1:], ID: key}
	if f.Remote() {
		a.Name, a.ID = functions.SplitRemoteKey(key)
	}
	return a
}

func (d *Dispatcher) completeCalls() error {
	if d.done = d.pool.Take(d.done[:0]); len(d.done) == 0 {
		return nil
	}
	defer clear(d.done)
	d.Scope.Worked = true
	d.entries = d.entries[:0]
	for _, c := range d.done {
		e := c.address.function.endpoint
		e.calls, e.bytes = e.calls-1, e.bytes-len(c.request)
		d.entries = append(d.entries, d.entry(c.address))
	}
	if err := d.State.Read(d.Scope.Now, d.entries); err != nil {
		return err
	}
	for i, c := range d.done {
		expired := !d.entries[i].Present && c.expires != 0 && c.expires <= d.Scope.Cutoff()
		c.stale = !expired && !bytes.Equal(c.state, d.entries[i].Value)
	}
	for i, c := range d.done {
		if c.described != nil {
			continue
		}
		if err := d.complete(c, d.entries[i:i+1]); err != nil {
			return err
		}
	}
	for _, c := range d.done { // last, because an edit would outdate stale
		if c.described == nil {
			continue
		}
		if err := d.completeDescribe(c); err != nil {
			return err
		}
	}
	return nil
}

// complete applies the results of the messages that a call has finished, entirely or not at all, and
// then handles the failure of the next one. write locates the address's state.
func (d *Dispatcher) complete(c *call, write []statestore.Entry) error {
	a, f, r := c.address, c.address.function, &d.response
	d.completing = c
	defer func() { d.completing = nil }()
	if err := d.validate(c); err != nil {
		return d.fail(c, err)
	}
	f.health.responded()
	if r.Incomplete || c.stale {
		d.schedule(a)
		return nil
	}
	f.health.lastSuccess = d.Scope.Steady
	f.endpoint.failure.Store(nil)
	if d.isRead(c) {
		d.finishRead(c, nil)
		return nil
	}
	if c.terminal != nil && !r.Split {
		return d.reject(c)
	}
	if r.Done > 0 {
		if err := d.finish(c, write); err != nil {
			return err
		}
	}
	if r.Done < c.count { // sending many more messages than the service runs would take quadratic time
		a.retry.limit = 2*r.Done + 1
	}
	switch {
	case c.terminal != nil:
		return d.rejectFirst(c)
	case r.Failure != nil:
		return d.failFirst(c, r.Failure)
	}
	d.schedule(a)
	return nil
}

// finish applies and removes the messages that d.response has done.
func (d *Dispatcher) finish(c *call, write []statestore.Entry) error {
	a, done := c.address, d.response.Done
	write[0].Value, write[0].Present, write[0].Expires = d.stored, len(d.stored) > 0, d.values.Expires()
	if bytes.Equal(d.stored, c.state) {
		write = nil
	}
	d.messages = d.messages[:0]
	for rest := a.pending; len(d.messages) < done; {
		d.messages = append(d.messages, nextMessage(&rest))
	}
	if done == 1 {
		d.messages[0].Attempts = uint8(min(a.retry.attempts, math.MaxUint8))
	}
	if err := d.record(&d.messages[done-1], done, func() error { return d.apply(write) }); err != nil {
		return err
	}
	a.function.noteSuccess(d.messages, d.Scope.Steady)
	d.consume(a, d.messages)
	return nil
}

// validate decodes a response into d.response. It registers missing states, or else sets c.terminal,
// and computes the state after the finished messages in d.values and d.stored.
func (d *Dispatcher) validate(c *call) (err error) {
	if c.err != nil {
		return c.err
	}
	if err := d.decode(c); err != nil {
		return err
	}
	e := c.address.function.endpoint
	switch {
	case e.extended():
		err = d.validateExtended(c)
	case d.response.Incomplete:
		c.address.function.schema, err = c.schema.Register(d.response.Missing)
		return err
	case e.replies():
		c.terminal, err = d.response.ResolveReplies(c.caller)
	}
	if err == nil && !e.extended() {
		err = d.response.Resolve(c.count)
	}
	if err != nil || c.terminal != nil && !d.response.Split {
		return err
	}
	if err := d.values.Decode(c.state, c.sent); err != nil {
		return err
	}
	at := d.Scope.Now
	if pending := c.address.pending; d.Scope.Backdates() && len(pending) > 0 {
		at = d.Scope.WriteTime(new(nextMessage(&pending)))
	}
	if e.extended() {
		err = d.values.ApplyExtended(d.response.Mutations, at)
	} else {
		err = d.values.Apply(c.schema, d.response.Mutations, at)
	}
	if err != nil {
		return err
	}
	if d.stored = d.values.Append(d.stored[:0]); len(d.stored) > statestore.MaxValueBytes {
		return fmt.Errorf("the states of this key would total %d bytes; the limit is %d", len(d.stored), statestore.MaxValueBytes)
	}
	err = d.stage(c.address.function.target, d.response.Ops)
	if err != nil && !e.extended() && slices.ContainsFunc(d.response.Ops, statefun.IsTerminal) {
		return fmt.Errorf("%w; a terminal error needs replies: true on the endpoint", err)
	}
	return err
}

// decode decodes a call's response into d.response.
func (d *Dispatcher) decode(c *call) (err error) {
	if c.address.function.endpoint.extended() {
		err = d.response.DecodeExtended(c.response)
	} else {
		err = d.response.Decode(c.response)
	}
	if err == nil && c.described == nil && !bytes.Equal(d.response.Types, c.address.function.types) {
		return errNoEcho
	}
	if err == nil {
		d.log(c)
	}
	if err == nil || errors.Is(err, statefun.ErrProtocol) {
		return err
	}
	return fmt.Errorf("malformed response: %w", err)
}

// validateExtended sets c.terminal. It returns the failure in an extended result, unless other
// messages are done.
func (d *Dispatcher) validateExtended(c *call) error {
	r, e := &d.response, c.address.function.endpoint
	c.terminal, c.readOnly = r.Terminal, r.ReadOnly
	if r.Incomplete {
		return statefun.ErrProtocol
	}
	if err := r.Resolve(c.count); err != nil {
		return err
	}
	if r.Clock != 0 {
		e.skew = max(e.skew, r.Clock-d.Scope.Now)
	}
	switch {
	case r.Done == 0 && r.Failure != nil:
		if r.Split {
			c.count = 1 // the others have not run
		}
		return r.Failure
	case r.Done == 0 && r.Terminal == nil:
		return errNotStarted
	case (c.readOnly || d.isRead(c)) && d.hasEffects():
		return errWrites
	}
	return r.CheckReplies(c.replies)
}
