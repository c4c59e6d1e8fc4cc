package weir

import (
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/go/internal/hostjson"
)

// Guest runs the registered functions on encoded batches. The SDK creates one for the module's
// exports, and test harnesses create their own. It is not safe for concurrent use.
type Guest struct {
	in    []byte
	out   []byte
	call  Call
	ready bool
}

// NewGuest returns a Guest for all registered functions. log receives the lines of [Call.Log].
func NewGuest(log func(level int32, line string)) *Guest {
	return &Guest{call: Call{log: log}}
}

// ServeMaps sets the storage for maps, lists and aggregates when the Guest runs outside WASM.
func (g *Guest) ServeMaps(m abi.Maps) { g.call.maps = m }

// Describe returns the module's functions and states as JSON (see functions.Description). It panics
// if the registrations are inconsistent.
func (g *Guest) Describe() []byte {
	g.prepare()
	return registered.describe()
}

// In returns an input buffer of at least size bytes, valid until the next call of In.
func (g *Guest) In(size int) []byte {
	g.in = enlarge(g.in, size)
	return g.in
}

// Out returns an output buffer of at least size bytes, valid until the next call of Out.
func (g *Guest) Out(size int) []byte {
	g.out = enlarge(g.out, size)
	return g.out
}

func enlarge(b []byte, size int) []byte {
	if size > len(b) {
		return make([]byte, size)
	}
	return b
}

// prepare waits with what needs every init to have run.
func (g *Guest) prepare() {
	if g.ready {
		return
	}
	registered.resolve()
	g.call.edition = registered.edition
	hostjson.KeepLongNumbers(registered.edition.ExactJSON())
	g.call.slots = make([]slot, 1+len(registered.states))
	g.call.slots[0].index = -1
	for i := range registered.states {
		g.call.slots[1+i].index, g.call.slots[1+i].Number = i, registered.states[i].number
	}
	g.ready = true
}

// Batch runs the batch in the first size bytes of the input buffer. It returns the length of the
// result in the output buffer, or a negative code such as [abi.GuestFull].
func (g *Guest) Batch(size int) int {
	g.prepare()
	if size < 0 || size > len(g.in) {
		return abi.GuestBatch
	}
	c := &g.call
	if err := c.pass.Open(g.in[:size], g.out); err != nil {
		if e, ok := err.(*abi.Error); ok && e.Version() {
			return abi.GuestVersion
		}
		return abi.GuestBatch
	}
	c.err, c.refused = nil, false
	c.sets.Reset(c.pass.Groups() > 1)
	code, again := c.run()
	for again {
		code, again = c.run()
	}
	c.dropDecoded()
	switch {
	case code != 0:
		return code
	case c.pass.Err() != nil:
		return abi.GuestBatch
	}
	return c.finish()
}

// run takes group after group to the end of the batch, or up to the first panic, after which it is to be run again: in a
// module one recovering function per batch is much cheaper than one per message. code is not 0 when the batch ends there.
func (c *Call) run() (code int, again bool) {
	defer func() {
		if cause := recover(); cause != nil {
			if s, ok := cause.(*slot); ok {
				cause = misuse(c, s)
			}
			if e, ok := cause.(conversionError); ok {
				c.refuse(e.error)
			} else {
				c.abandon(abi.CodePanic, panicText(cause))
			}
			c.store(0)
			again = true
		}
	}()
	return c.groups(), false
}

// groups is run's loop, apart from it because variables of a function that recovers live in memory.
func (c *Call) groups() int {
	p := &c.pass
	for {
		n := p.Step()
		for ; n == abi.StepMessage; n = p.Step() {
			if err := c.handle(c, p.Value()); err != nil {
				c.refuse(err)
				n = abi.StepUnsettled
				break
			}
		}
		code := 0
		switch n {
		case abi.StepEnd:
			return 0
		case abi.StepOther:
			code = c.enter()
		case abi.StepUnsettled:
			code = c.settle()
		default:
			c.load(n)
		}
		if code != 0 {
			return code
		}
	}
}

// enter makes the function of the group the one at hand, and loads its states. code is not 0 when there is no such function.
func (c *Call) enter() (code int) {
	index := c.pass.Function()
	if index >= len(registered.functions) {
		return abi.GuestFunction
	}
	for _, i := range c.states {
		c.slots[i].usable, c.slots[i].bad = false, false
	}
	f := registered.functions[index]
	if c.function != nil {
		for _, state := range c.function.maps {
			c.slots[1+state].called = 0
		}
	}
	for i, state := range f.maps {
		c.slots[1+state].called = 1 + i
	}
	if f.renews { // its reads write, and the host takes writes in the order of their groups
		c.endSets()
	}
	c.function, c.handle, c.states, c.cells = f, f.call, c.states[:0], c.cells[:0]
	if !c.serving {
		c.handle = checkOrServe
	}
	for _, state := range f.states {
		s := &c.slots[1+state]
		s.usable = true
		c.states, c.cells = append(c.states, 1+state), append(c.cells, &s.Cell)
	}
	n, ok := c.pass.Use(c.cells)
	if !ok {
		return abi.GuestBatch
	}
	c.load(n)
	return 0
}

// settle ends a group that Step did not. code is not 0 when the batch ends there.
func (c *Call) settle() (code int) {
	p := &c.pass
	switch {
	case p.Err() != nil:
		return abi.GuestBatch
	case p.Odd():
		err := c.fault()
		if err == nil {
			return abi.GuestFull
		}
		c.refuse(err)
	}
	c.store(p.Stored())
	return 0
}

// refuse ends an invocation that failed.
func (c *Call) refuse(err error) { c.abandon(failureCode(err), err.Error()) }

// abandon undoes the running invocation.
func (c *Call) abandon(code uint16, text string) {
	for _, i := range c.states {
		if s := &c.slots[i]; s.Turn == c.pass.Turn() {
			s.rollback()
		}
	}
	c.err, text = nil, explainNetwork(c, text)
	c.pass.Fail(code, text[:min(len(text), maxFailureText)])
}

// load takes the states from index from on.
func (c *Call) load(from int) {
	for _, i := range c.states[from:] {
		c.slots[i].load(&c.pass)
	}
}

// store writes those of the states from index from on that committed invocations of the group touched, and so ends the group.
func (c *Call) store(from int) {
	for i := from; i < len(c.states); i++ {
		s := &c.slots[c.states[i]]
		switch {
		case s.Turn < c.pass.First():
		case s.Number && s.Present:
			c.pass.StateInt(i, s.N)
		default:
			if s.stale {
				s.keeper.encode(s)
			}
			c.pass.State(i, s.value, !s.Present)
			s.release()
		}
	}
	c.pass.Settle()
}
