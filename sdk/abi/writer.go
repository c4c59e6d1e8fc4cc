package abi

import "unsafe"

// Writer encodes a result into a fixed buffer. If the buffer fills up, further output is dropped
// and Finish returns [GuestFull].
//
// Call Reset first and Finish last. For each group, call Group; then, for each message, add its ops
// and call Commit or Fail; then call State for each changed state in index order. Check Odd before
// each Commit, because invalid ops are reported there.
type Writer struct {
	out    []byte
	base   unsafe.Pointer // of out
	size   int            // of out
	at     int
	group  int // where the open group starts
	groups int
	mark   int // where the ops of the open message start
	ops    int // of the group
	done   int
	writes int
	text   int // length of the failure text
	code   uint16
	odd    uint8 // of the open message: bits of oddStaged to oddStuck
	fault  Fault // of the open message
	stage  stage
	digits [20]byte // of a number in text
}

// Reasons why the current message cannot be committed.
const (
	oddStaged = 1 << iota // a record is staged
	oddFault              // fault says what
	oddFull               // the buffer is full
	oddStuck              // it is full of more than the open message
)

// Fault is the reason why a Writer rejected an op of the current message.
type Fault uint8

// Values of Fault.
const (
	Sound    Fault = iota
	TooLong        // a name is longer than 64 KiB - 1
	Unput          // a staged record was never put
	PutTwice       // a staged record was put twice, or after another was staged
	Refused        // the caller called Refuse
)

// Reset starts a result in out.
func (w *Writer) Reset(out []byte) {
	*w = Writer{out: out, base: start(out), size: len(out), at: resultHeader, stage: stage{ext: w.stage.ext[:0]}}
	if len(out) < resultHeader {
		w.at = 0
		w.odd = oddFull | oddStuck
	}
}

// Odd reports whether the current message must not be committed, because of a Fault or a full
// buffer.
func (w *Writer) Odd() bool { return w.odd != 0 }

// Full reports whether the result has outgrown the buffer.
func (w *Writer) Full() bool { return w.odd&oddFull != 0 }

// Fault returns the current message's fault, if any.
func (w *Writer) Fault() Fault {
	if w.odd&oddStaged != 0 && w.fault == Sound {
		return Unput
	}
	return w.fault
}

// Refuse marks the current message with the fault Refused.
func (w *Writer) Refuse() { w.blame(Refused) }

func (w *Writer) blame(f Fault) {
	w.odd |= oddFault
	if w.fault == Sound {
		w.fault = f
	}
}

// reserve returns the next n bytes, or nil when they do not fit.
func (w *Writer) reserve(n int) []byte {
	if w.Full() || n > w.size-w.at {
		w.odd |= oddFull
		return nil
	}
	h := w.out[w.at : w.at+n]
	w.at += n
	return h
}

// Group starts the result of the batch's next group.
func (w *Writer) Group() {
	if w.group != 0 && w.odd == 0 {
		w.close()
	}
	if w.odd != 0 || groupResult > w.size-w.at {
		w.odd |= oddFull | oddStuck
		return
	}
	w.group = w.at
	w.at += groupResult
	w.mark = w.at
	w.groups++
	w.ops, w.done, w.writes, w.text, w.code = 0, 0, 0, 0, 0
}

// close writes the header of the open group.
func (w *Writer) close() {
	p := unsafe.Add(w.base, w.group)
	store64(p, 0, uint64(w.at-w.group)|uint64(w.done)<<32)
	store64(p, 8, uint64(w.code)|uint64(w.writes)<<16|uint64(w.ops)<<32)
	store64(p, 16, uint64(w.mark-w.group-groupResult)|uint64(w.text)<<32)
	store64(p, 24, 0)
}

// Commit ends a message that succeeded.
func (w *Writer) Commit() {
	w.done++
	w.mark = w.at
	if w.odd != 0 {
		w.odd |= oddStuck
	}
}

// Fail ends a failed message and drops its ops. No more messages may follow in the group. code must
// not be 0.
func (w *Writer) Fail(code uint16, text string) {
	if w.odd&oddStuck != 0 {
		return
	}
	for w.mark < w.at && int(le.Uint32(w.out[w.mark+8:])) < w.done { // a Pass leaves the mark behind
		w.mark += int(le.Uint32(w.out[w.mark:]))
	}
	for at := w.mark; at < w.at; at += int(le.Uint32(w.out[at:])) {
		w.ops--
	}
	w.at, w.code, w.odd, w.fault = w.mark, code, 0, Sound
	if h := w.reserve(pad8(len(text))); len(h) > 0 {
		padTail(h)
		copy(h, text)
	}
	w.text = len(text)
}

// State writes or deletes a state. Indices must increase within a group.
func (w *Writer) State(index int, value []byte, del bool) {
	head := uint64(index) | uint64(len(value))<<32
	if del {
		head, value = uint64(index)|1<<16, nil
	}
	size := pad8(writeHeader + len(value))
	if w.Full() || size > w.size-w.at {
		w.odd |= oddFull
		return
	}
	h := unsafe.Add(w.base, w.at)
	w.at, w.writes = w.at+size, w.writes+1
	store64(h, size-8, 0) // padding
	store64(h, 0, head)
	storeBytes(h, writeHeader, value)
}

// StateInt is like State for an int64, which it stores as 8 bytes.
func (w *Writer) StateInt(index int, n int64) {
	if b := w.reserve(writeHeader + 8); b != nil {
		w.writes++
		le.PutUint64(b, uint64(index)|8<<32)
		le.PutUint64(b[8:], uint64(n))
	}
}

// Finish ends the result and returns its length in bytes, or GuestFull.
func (w *Writer) Finish() int {
	if w.Full() {
		return GuestFull
	}
	if w.group != 0 {
		w.close()
	}
	le.PutUint64(w.out, Version|uint64(w.groups)<<32)
	le.PutUint64(w.out[8:], uint64(w.at))
	return w.at
}

// padTail clears the last 8 bytes of a block before its parts are copied in, so that padding is zero.
func padTail(block []byte) { le.PutUint64(block[len(block)-8:], 0) }
