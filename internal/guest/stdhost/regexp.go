package stdhost

import (
	"bytes"
	"regexp/syntax"
	"slices"
	"sort"
	"unicode/utf8"
)

// An instruction is four uint32 (kind, next, a, b) and a bit set of ASCII characters.
//
// Instruction 0 fails, and is also the header: next is the entry, a is 1 if matches start only at
// the start of the text, b counts the splits, and the set has the characters that can start a match.
type instruction [32]byte

// Kinds of instructions. Any other kind fails.
const (
	kindMatch   = 1
	kindSplit   = 2 // tries next and then a; b numbers the split
	kindCapture = 3 // stores the position in slot a
	kindAssert  = 4 // requires the syntax.EmptyOp a
	kindClass   = 5 // reads a character of the set, or of the b sorted ranges at byte offset a
)

func (i *instruction) kind() uint32 { return le.Uint32(i[0:]) }
func (i *instruction) next() uint32 { return le.Uint32(i[4:]) }
func (i *instruction) a() uint32    { return le.Uint32(i[8:]) }
func (i *instruction) b() uint32    { return le.Uint32(i[12:]) }

func (i *instruction) has(c byte) bool { return c < utf8.RuneSelf && i[16+c>>3&15]>>(c&7)&1 != 0 }

// The limits keep a search below about 16 MB. The guest takes over a search that exceeds them.
const (
	maxSplits, maxSlots, maxPrefix = 1024, 1024, 64
	maxText                        = 1 << 30
	maxChoices                     = 256 << 10
	maxVisitedWords                = 512 << 10

	costSearch, costStep, costLoopByte, costSkippedByte, costRanges = 100, 24, 14, 3, 80
)

// matcher runs a regular expression that the guest has compiled. It backtracks, but visits each
// split at most once per position, so the time is linear in the text.
//
// Package regexp cannot be used instead: it can neither count its steps nor stop when the fuel
// runs out, and the host would have to compile and cache patterns.
type matcher struct {
	program, text []byte
	longest       bool
	fuel          int64
	exceeded      bool // a limit on memory

	slots, best []int32 // capture positions of the current path, and of the match
	choices     []choice
	visited     []uint64 // one bit for each position from base, and split
	base        int
	splits      int
}

// A choice resumes at instruction pc, at each position from last down to first. If first is
// restore, it resets capture slot pc to last instead.
type choice struct {
	pc          uint32
	first, last int32
}

const restore = -1

// regexp takes start<<1 | longest, and returns 1 for a match and otherwise 0. Buffers: capture
// positions as int64, program, text, a prefix of every match.
func (h *Host) regexp(n int32, b *buffers) int {
	m, start, slots := &h.matcher, int(n>>1), len(b[0])/8
	m.program, m.text, m.longest, m.exceeded = b[1], b[2], n&1 != 0 && slots > 0, false
	m.splits = int(m.at(0).b())
	if start < 0 || start > len(m.text) || len(m.text) >= maxText || slots > maxSlots || m.splits > maxSplits {
		return Declined
	}
	m.fuel, m.base = h.Fuel-costSearch-int64(4*slots), start
	m.slots, m.best, m.visited = m.slots[:0], m.best[:0], m.visited[:0]
	for range max(slots, 2) {
		m.slots = append(m.slots, -1)
	}
	m.search(start, b[3][:min(len(b[3]), maxPrefix)])
	if 8*cap(m.visited)+12*cap(m.choices) > 2*maxKept {
		m.visited, m.choices = nil, nil
	}
	if h.Fuel = m.fuel; m.stopped() {
		return Declined
	}
	for i := range min(slots, len(m.best)) {
		le.PutUint64(b[0][8*i:], uint64(m.best[i]))
	}
	return boolean(len(m.best) > 0)
}

func (m *matcher) stopped() bool { return m.fuel < 0 || m.exceeded }

var failing instruction

func (m *matcher) at(pc uint32) *instruction {
	if at := int(pc) * len(failing); at+len(failing) <= len(m.program) {
		return (*instruction)(m.program[at:])
	}
	return &failing
}

// search tries each start position until one matches.
func (m *matcher) search(pos int, prefix []byte) {
	header, text := m.at(0), m.text
	if header.a() == 1 {
		m.try(header.next(), pos)
		return
	}
	// After a failed attempt, a pattern like \w+@ need not be tried again within the same word.
	loop := m.at(m.leadingClass(header.next()).next())
	tried := func(pos int) bool {
		bit := uint((pos+1-m.base)*m.splits) + uint(loop.b())
		return bit/64 < uint(len(m.visited)) && m.visited[bit/64]>>(bit%64)&1 != 0 && loop.kind() == kindSplit
	}
	for width := 1; width > 0 && len(m.best) == 0 && !m.stopped(); pos += width {
		from := pos
		if len(prefix) == 0 {
			for pos < len(text) && text[pos] < utf8.RuneSelf && (!header.has(text[pos]) || tried(pos)) {
				pos++
			}
		} else if pos += bytes.Index(text[pos:], prefix); pos < from {
			pos = len(text)
		}
		m.fuel -= int64(costSkippedByte * (pos - from))
		if (pos-m.base)*m.splits >= 64*len(m.visited) { // nothing from here on has been visited
			m.base, m.visited = pos, m.visited[:0]
		}
		m.try(header.next(), pos)
		_, width = utf8.DecodeRune(text[pos:])
	}
}

// try explores the paths from one start position, in order of priority.
func (m *matcher) try(entry uint32, pos int) {
	m.slots[0] = int32(pos)
	m.choices = append(m.choices[:0], choice{entry, int32(pos), int32(pos)})
	for len(m.choices) > 0 && !m.stopped() {
		top := &m.choices[len(m.choices)-1]
		if top.first != restore && top.first < top.last {
			m.skipMismatches(top)
		}
		c := *top
		if top.last--; c.first == restore || c.first == c.last {
			m.choices = m.choices[:len(m.choices)-1]
		}
		if c.first == restore {
			m.slots[c.pc] = c.last
		} else if end := m.follow(c.pc, int(c.last)); end >= 0 && (len(m.best) == 0 || int32(end) > m.best[1]) {
			m.fuel -= int64(len(m.slots))
			m.best = append(m.best[:0], m.slots...)
			if m.best[1] = int32(end); !m.longest || end == len(m.text) {
				return
			}
		}
	}
}

// leadingClass returns the class at pc or after a capture there, or else the failing instruction.
func (m *matcher) leadingClass(pc uint32) *instruction {
	inst := m.at(pc)
	if inst.kind() == kindCapture {
		inst = m.at(inst.next())
	}
	if inst.kind() != kindClass {
		return &failing
	}
	return inst
}

// skipMismatches drops the positions of a choice at which its first character does not match.
// The loop that made the choice has paid for them.
func (m *matcher) skipMismatches(c *choice) {
	class, text, last := m.leadingClass(c.pc), m.text, int(c.last)
	for class != &failing && last > int(c.first) && last < len(text) && text[last] < utf8.RuneSelf && !class.has(text[last]) {
		last--
	}
	c.last = int32(last)
}

// follow runs one path and records its alternatives. It returns the end of the match, or -1.
func (m *matcher) follow(pc uint32, pos int) int {
	for text := m.text; pos >= 0 && !m.stopped(); {
		m.fuel -= costStep
		inst := m.at(pc)
		switch inst.kind() {
		case kindMatch:
			return pos
		case kindClass:
			if pos < len(text) && inst.has(text[pos]) {
				pos++
			} else if pos < len(text) && text[pos] >= utf8.RuneSelf {
				pos = m.readWide(inst, pos)
			} else {
				return -1
			}
		case kindSplit:
			pos = m.split(inst, pc, pos)
		case kindCapture:
			if slot := inst.a(); int(slot) < len(m.slots) {
				m.push(choice{slot, restore, m.slots[slot]})
				m.slots[slot] = int32(pos)
			}
		case kindAssert:
			if syntax.EmptyOp(inst.a())&^m.context(pos) != 0 {
				return -1
			}
		default:
			return -1
		}
		pc = inst.next()
	}
	return -1
}

func (m *matcher) push(c choice) {
	m.exceeded = m.exceeded || len(m.choices) == maxChoices
	m.choices = append(m.choices, c)
}

// split records the alternative of a split, and returns the position at which to continue, or -1.
// For a greedy loop over one class, it reads a whole run of ASCII characters.
func (m *matcher) split(inst *instruction, pc uint32, first int) int {
	body := m.at(inst.next())
	if body.kind() != kindClass || body.next() != pc {
		body = &failing
	}
	text, visited, stride, resume := m.text, m.visited, uint(m.splits), -1
	pos, bit := first, uint(first-m.base)*stride+uint(inst.b())
	for ; resume < 0; pos, bit = pos+1, bit+stride {
		if bit/64 >= uint(len(visited)) {
			if visited = m.grow(int(bit / 64)); m.stopped() {
				break
			}
		}
		if visited[bit/64]&(1<<(bit%64)) != 0 {
			break
		}
		visited[bit/64] |= 1 << (bit % 64)
		if pos >= len(text) || !body.has(text[pos]) {
			resume = pos
		}
	}
	if m.fuel -= int64(costLoopByte * (pos - first)); pos > first {
		m.push(choice{inst.a(), int32(first), int32(pos - 1)})
	}
	return resume
}

// grow extends visited beyond a word.
func (m *matcher) grow(word int) []uint64 {
	if word >= maxVisitedWords {
		m.exceeded = true
		return nil
	}
	old, size := len(m.visited), word+4
	m.fuel -= int64(2 * (size - old))
	m.visited = slices.Grow(m.visited, size-old)[:size]
	clear(m.visited[old:])
	return m.visited
}

// readWide returns the position after a character beyond ASCII, or -1 if it is not in the class.
func (m *matcher) readWide(inst *instruction, pos int) int {
	at, n := int(inst.a()), int(inst.b())
	if n == 0 || at+8*n > len(m.program) {
		return -1
	}
	m.fuel -= costRanges
	r, width := utf8.DecodeRune(m.text[pos:])
	ranges := m.program[at:]
	i := sort.Search(n, func(i int) bool { return le.Uint32(ranges[8*i+4:]) >= uint32(r) })
	if i == n || le.Uint32(ranges[8*i:]) > uint32(r) {
		return -1
	}
	return pos + width
}

// context returns the assertions that hold at pos. They distinguish only ASCII characters.
func (m *matcher) context(pos int) syntax.EmptyOp {
	before, after := rune(-1), rune(-1)
	if pos > 0 {
		before = rune(m.text[pos-1])
	}
	if pos < len(m.text) {
		after = rune(m.text[pos])
	}
	return syntax.EmptyOpContext(before, after)
}
