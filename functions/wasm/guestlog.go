package wasm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

var le = binary.LittleEndian

const (
	// maxLogLine is the length at which lines are truncated, short enough for any log collector.
	maxLogLine = 8 << 10
	// logLineCost is the fixed charge per line, so that empty lines are not free.
	logLineCost = 64
	// maxStderr is how much of a guest's standard error is attached to a failure.
	maxStderr = 4 << 10
	// maxWrite limits one fd_write, which cannot be interrupted. More is a short write.
	maxWrite = 64 << 10
)

// logBook rate-limits a guest's log with a token bucket of bytes. Excess lines are dropped, and
// their number is logged before the next line that fits.
type logBook struct {
	write   func(level int, text []byte)
	limit   int64 // bytes per second, and the size of the bucket
	left    int64
	filled  time.Time
	dropped int64 // total lines
	untold  int64 // lines dropped since the last line written
	out     []byte
	err     []byte
	first   []byte // the start of standard error in the current call
}

// begin refills the bucket at the start of a call.
func (l *logBook) begin(now time.Time) {
	if l.left < l.limit {
		refill := int64(now.Sub(l.filled).Seconds() * float64(l.limit))
		l.left = min(l.limit, l.left+refill)
	}
	l.filled = now
	l.first = l.first[:0]
}

// end flushes unterminated lines at the end of a call.
func (l *logBook) end() {
	if len(l.out) > 0 {
		l.line(abi.LogInfo, l.out)
		l.out = l.out[:0]
	}
	if len(l.err) > 0 {
		l.line(abi.LogWarn, l.err)
		l.err = l.err[:0]
	}
}

func (l *logBook) line(level int, text []byte) {
	if l.write == nil {
		return
	}
	text = text[:min(len(text), maxLogLine)]
	cost := int64(len(text)) + logLineCost
	available := l.left
	if level == abi.LogWarn { // may overdraw, so that routine output cannot hide an SDK's warning
		available += l.limit / 8
	}
	if cost > available {
		l.dropped++
		l.untold++
		return
	}
	l.left -= cost
	if l.untold > 0 {
		l.write(abi.LogWarn, fmt.Appendf(nil, "%d log lines dropped: the limit is %d bytes per second", l.untold, l.limit))
		l.untold = 0
	}
	l.write(level, text)
}

// stream buffers standard output or error, and logs each completed line.
func (l *logBook) stream(stderr bool, b []byte) {
	pending, level := &l.out, abi.LogInfo
	if stderr {
		pending, level = &l.err, abi.LogWarn
		l.keepFirst(b)
	}
	for len(b) > 0 {
		line, rest, ended := bytes.Cut(b, []byte{'\n'})
		b = rest
		*pending = append(*pending, line[:min(len(line), maxLogLine-min(len(*pending), maxLogLine))]...)
		if ended {
			l.line(level, *pending)
			*pending = (*pending)[:0]
		}
	}
}

// keepFirst keeps the start of standard error, where a Go guest prints its panic before the stack.
func (l *logBook) keepFirst(b []byte) {
	l.first = append(l.first, b[:min(len(b), maxStderr-len(l.first))]...)
}

// guestLog implements the import weir.log.
func (i *Instance) guestLog(stack []uint64) {
	n := uint32(stack[2])
	i.charge(int64(n >> bulkShift))
	if b, ok := i.memory.Read(uint32(stack[1]), n); ok {
		i.log.line(int(int32(stack[0])), b)
	}
}

// maxVectors limits the iovecs of one fd_write. Go's runtime and libc use one or two.
const maxVectors = 1024

// vectorCost is the fixed fuel per iovec, so that empty ones are not free.
const vectorCost = 32

// fdWrite is WASI's fd_write for standard output and error.
func (i *Instance) fdWrite(stack []uint64) {
	fd, vectors, n, written := uint32(stack[0]), uint32(stack[1]), uint32(stack[2]), uint32(stack[3])
	if fd != 1 && fd != 2 {
		stack[0] = errnoBadF
		return
	}
	if n > maxVectors {
		stack[0] = errnoInval
		return
	}
	i.charge(int64(n) * vectorCost)
	v, ok := i.memory.Read(vectors, n*8)
	total := uint32(0)
	for ; ok && len(v) > 0 && total < maxWrite; v = v[8:] {
		var b []byte
		if b, ok = i.memory.Read(le.Uint32(v), min(le.Uint32(v[4:]), maxWrite-total)); ok {
			total += uint32(len(b))
			i.charge(int64(len(b) >> bulkShift))
			i.log.stream(fd == 2, b)
		}
	}
	answer(stack, ok && i.memory.WriteUint32Le(written, total))
}
