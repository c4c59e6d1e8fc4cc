package wasm

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/weir-run/weir/internal/base/loglimit"
	"github.com/weir-run/weir/sdk/abi"
)

var le = binary.LittleEndian

const (
	// maxStderr is how much of a guest's standard error is attached to a failure.
	maxStderr = 4 << 10
	// maxWrite limits one fd_write, which cannot be interrupted. More is a short write.
	maxWrite = 64 << 10
)

// logBook turns a guest's output into lines, and limits their rate.
type logBook struct {
	loglimit.Bucket
	out   []byte
	err   []byte
	first []byte // the start of standard error in the current call
}

// begin refills the bucket at the start of a call.
func (l *logBook) begin(now time.Time) {
	l.Refill(now)
	l.first = l.first[:0]
}

// end flushes unterminated lines at the end of a call.
func (l *logBook) end() {
	if len(l.out) > 0 {
		l.Line(abi.LogInfo, l.out)
		l.out = l.out[:0]
	}
	if len(l.err) > 0 {
		l.Line(abi.LogWarn, l.err)
		l.err = l.err[:0]
	}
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
		*pending = append(*pending, line[:min(len(line), loglimit.MaxLine-min(len(*pending), loglimit.MaxLine))]...)
		if ended {
			l.Line(level, *pending)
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
		i.log.Line(int(int32(stack[0])), b)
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
