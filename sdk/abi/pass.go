package abi

// Pass combines a [Cursor], a [Writer] and the current group's states. It needs fewer calls than a
// separate Reader and Writer, which matters because calls are expensive in WASM. After Open, call
// Step repeatedly and act on its result.
type Pass struct {
	Writer
	Cursor
	cells    []*Cell // of the states of function
	function int
	first    uint64 // turn of the group
	stored   int    // states that were written when the group ended, -1 before
}

// noFunction is the function of no group.
const noFunction = -1

// Cell is the guest's copy of one state.
type Cell struct {
	N       int64  // the value if Number is set; 0 if absent
	Turn    uint64 // the turn in which the guest last wrote it
	Number  bool   // an 8-byte integer; the caller stores other kinds itself
	Present bool
}

// Codes that Step returns instead of a number of states.
const (
	StepMessage = -1 // a message is ready: run it and add its ops
	StepEnd     = -2 // there are no more groups
	StepOther   = -3 // the group has a different function or number of states: call Use
	// StepUnsettled means that the caller must finish the group and call Settle. Either the current
	// message was not committed (see Odd), the batch is corrupt, or the states from index Stored
	// onwards are not yet written.
	StepUnsettled = -4
)

// Open starts reading a batch and writing its result to out. Any error is an [*Error]. No cells are
// in use afterwards.
func (p *Pass) Open(in, out []byte) error {
	p.function, p.cells, p.stored = noFunction, nil, 0
	p.Reset(out)
	return p.Cursor.Open(in)
}

// Turn returns a counter that increases with each message, across batches.
func (p *Pass) Turn() uint64 { return p.epoch + uint64(p.body) }

// First returns a lower bound for the turns of the current group.
func (p *Pass) First() uint64 { return p.first }

// Step commits the current message, if any, and advances to the next. Between groups, it writes the
// old group's Number cells and loads the new group's. If it meets a state that is not an 8-byte
// Number, it returns how many states it loaded, and the caller reads the rest with NextState.
// Otherwise it returns one of the Step codes.
func (p *Pass) Step() int { return step(p) }

func stepInGo(p *Pass) int {
	for {
		if p.stored == len(p.cells) {
			if !p.Cursor.Next() {
				return StepEnd
			}
			if p.Cursor.function != p.function || p.states != len(p.cells) {
				return StepOther
			}
			if n := p.begin(); n < len(p.cells) {
				return n
			}
		}
		if p.message() {
			return StepMessage
		}
		if p.stored != len(p.cells) {
			return StepUnsettled
		}
	}
}

// Use sets the cells for this and the following groups after StepOther, and loads n states as Step
// does. ok is false if the group has a different number of states.
func (p *Pass) Use(cells []*Cell) (n int, ok bool) {
	if len(cells) != p.states {
		return 0, false
	}
	p.cells, p.function = cells, p.Cursor.function
	return p.begin(), true
}

// Unuse makes Step return StepOther at the next group.
func (p *Pass) Unuse() { p.function = noFunction }

func (p *Pass) begin() int {
	p.Writer.Group()
	p.done, p.first, p.stored = -1, p.epoch+uint64(p.Cursor.at), -1
	for i, c := range p.cells {
		if !c.Number || p.next-p.Cursor.at < stateHeader+8 || load64(p.Cursor.base, p.Cursor.at) != 1<<32|8 {
			return i
		}
		c.N, c.Present = p.Word(p.Cursor.at+stateHeader), true
		p.Cursor.at += stateHeader + 8
	}
	return len(p.cells)
}

// message commits the message at hand, if there is one, and goes to the group's next. It is false when the message at hand is
// odd, which is then not committed, when the next one is damaged, and after the last message, when it writes the states that
// are Numbers.
func (p *Pass) message() bool {
	if p.odd != 0 {
		return false
	}
	p.done++
	p.mark = p.Writer.at
	if messages := p.messages; p.done < messages {
		ok := p.NextMessage()
		if ok {
			p.messages = messages // as step leaves it
		}
		return ok
	}
	if p.Cursor.at != p.next {
		return p.fail(faultLength, p.Cursor.at)
	}
	p.store()
	return false
}

// store writes the cells of the group's turns, up to the first of them that is no Number, is absent, or does not fit.
func (p *Pass) store() {
	for i, c := range p.cells {
		if c.Turn >= p.first {
			if p.stored = i; !c.Number || !c.Present || writeHeader+8 > p.Writer.size-p.Writer.at {
				return
			}
			p.StateInt(i, c.N)
		}
	}
	p.stored = len(p.cells)
}

// Settle ends the group once the caller has written its remaining states, after StepUnsettled or a
// failed message.
func (p *Pass) Settle() { p.stored = len(p.cells) }

// Stored returns the number of states that Step has already written or skipped as unchanged.
func (p *Pass) Stored() int { return max(p.stored, 0) }
