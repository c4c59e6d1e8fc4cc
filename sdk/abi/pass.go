package abi

// Pass is a batch on its way through a module: a Cursor over it, a Writer of its result, and the states of the group at hand.
// It is for modules what Reader and Writer are elsewhere, in fewer and larger steps, because there a call costs more than the
// work in most of their methods. After Open, Step is called again and again, and says each time what its caller has to do.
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

// Cell is a state in the hands of a guest.
type Cell struct {
	N       int64  // of a Number: its value, 0 when absent
	Turn    uint64 // in which it was last written, by the guest
	Number  bool   // it is 8 bytes; what else a state can be is the guest's business
	Present bool
}

// What Step returns instead of a number of states.
const (
	StepMessage = -1 // a message is at hand: the caller runs it, and adds its ops
	StepEnd     = -2 // there is no further group
	StepOther   = -3 // the group is of another function than the cells in use, or has another number of states: see Use
	// StepUnsettled ends a group: its message at hand is odd, and not committed, or the batch is damaged, or states from Stored on are left to
	// the caller to write. Settle follows.
	StepUnsettled = -4
)

// Open starts on a batch, with a result in out. The error is an *Error, as that of Cursor.Open. No function is in use.
func (p *Pass) Open(in, out []byte) error {
	p.function, p.cells, p.stored = noFunction, nil, 0
	p.Reset(out)
	return p.Cursor.Open(in)
}

// Turn is that of the message at hand: turns rise from message to message and from batch to batch.
func (p *Pass) Turn() uint64 { return p.epoch + uint64(p.body) }

// First is what turns of the group are not below.
func (p *Pass) First() uint64 { return p.first }

// Step commits the message at hand, if there is one, and goes to the next, from group to group as long as their states are Numbers: those
// of a group that ends are written, and those of the next are read into their cells. At the first that is no Number or has not 8 bytes it
// returns how many it read, and the caller takes the rest with NextState. Or it returns one of the constants named after it.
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

// Use says which cells the function of the group at hand has, after StepOther, and reads states as Step does: n of them. ok is false when
// the group has another number of states. The cells stay in use for the groups that follow.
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

// Settle says that the caller has written what was left of the group's states, after StepUnsettled or a message that has failed.
func (p *Pass) Settle() { p.stored = len(p.cells) }

// Stored is how many states Step has dealt with.
func (p *Pass) Stored() int { return max(p.stored, 0) }
