package workflow

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

// mergedPartBytes limits the unread parts that become one, so that a slow reader needs fewer steps.
const mergedPartBytes = 4 << 10

const (
	lostPartText = "the response broke off, because a part of it was lost"
	noStreamText = "the rest of the response is not available, because its request was aborted"
)

// stream is a streamed response that the run has not read to its end.
//
// Part 0 is the result of the request's step. Later parts wait here until a read takes them, and the
// last one is empty or failed. They are stored under inbox IDs as a linked list, in which Event.Step
// is the number of the next, so the size of the head does not depend on the backlog.
type stream struct {
	step     uint32 // of the request
	parts    uint32 // received so far
	first    uint32 // the oldest unread part, or free if there is none
	last     uint32 // the newest part, or 0 if it must not grow
	free     uint32 // reserved for the next part
	ended    bool   // the last part has arrived
	shielded bool
}

func (s *stream) fields(c *codec) {
	for _, n := range [...]*uint32{&s.step, &s.parts, &s.first, &s.last, &s.free} {
		number(c, n)
	}
	c.flags(&s.ended, &s.shielded)
}

// streamOf returns the step of the request whose response a step reads, or 0 if it is not a read.
func streamOf(kind abi.RecordKind, name []byte) uint32 {
	if kind != abi.RecordWait || !bytes.HasPrefix(name, []byte(abi.StreamPrefix)) {
		return 0
	}
	step, _ := strconv.ParseUint(string(name[len(abi.StreamPrefix):]), 10, 32) // 0 if it is not a number
	return uint32(step)
}

func hasMore(result *abi.Record) bool { return abi.PseudoHeader(result.Ext, abi.HeaderMore) != nil }

func isPart(result *abi.Record, n uint32) bool {
	return string(abi.PseudoHeader(result.Ext, abi.HeaderPart)) == strconv.Itoa(int(n))
}

func broken(text string) abi.Record {
	return abi.Record{Kind: abi.RecordResult, Flags: abi.FlagFailed, Aux: []byte(text)}
}

func (r *Run) stream(step uint32) *stream {
	for i := range r.streams {
		if r.streams[i].step == step {
			return &r.streams[i]
		}
	}
	return nil
}

func (r *Run) reserveNumber() uint32 {
	r.arrivals++
	return r.arrivals
}

func (r *Run) addStream(s stream) *stream {
	s.free = r.reserveNumber()
	s.first = s.free
	r.streams = append(r.streams, s)
	return &r.streams[len(r.streams)-1]
}

// startStream handles the first result of a request, and returns the result for its step.
func (m *Machine) startStream(p *Pending, result abi.Record) abi.Record {
	switch {
	case abi.PseudoHeader(result.Ext, abi.HeaderPart) == nil:
	case !isPart(&result, 0):
		result = broken(lostPartText)
		result.Step, result.Ext = p.Step, markUnknown(nil)
	case hasMore(&result) && (p.shielded || !m.Run.stopped):
		m.Run.addStream(stream{step: p.Step, parts: 1, shielded: p.shielded})
	}
	return result
}

// receivePart handles a later result of a request.
func (m *Machine) receivePart(s *stream, result *abi.Record) {
	part := abi.Record{Kind: abi.RecordResult, Value: result.Value}
	switch {
	case s.ended:
		return
	case result.Flags&abi.FlagFailed != 0:
		part, s.ended = broken(string(result.Aux)), true
	case !isPart(result, s.parts):
		part, s.ended = broken(lostPartText), true
	case !hasMore(result):
		s.ended = true
	}
	s.parts++
	m.touch()
	if len(part.Value) > 0 {
		m.keepPart(s, part)
	}
	if s.ended {
		part.Value = nil
		m.keepPart(s, part)
	}
	m.serveReads()
}

func (m *Machine) keepPart(s *stream, part abi.Record) {
	if len(part.Value) > 0 && s.first == s.free {
		i := slices.IndexFunc(m.Run.Open, func(p Pending) bool { return streamOf(p.Kind, p.Name) == s.step })
		if i >= 0 && !m.Run.Open[i].resolved { // the reader has kept up, so nothing is stored
			m.completeRead(&m.Run.Open[i], part)
			return
		}
	} else if len(part.Value) > 0 && s.last != 0 {
		last, err := ParseEntry(m.Host.Get(ID{Inbox, s.last}))
		if err == nil && len(last.Event.Value)+len(part.Value) <= mergedPartBytes {
			part.Value = slices.Concat(last.Event.Value, part.Value)
			m.putPart(s.last, s.free, part)
			return
		}
	}
	s.last, s.free = s.free, m.Run.reserveNumber()
	m.putPart(s.last, s.free, part)
}

func (m *Machine) putPart(number, next uint32, part abi.Record) {
	part.Step = next
	m.Host.Put(ID{Inbox, number}, (&Entry{Event: part}).Encode(), 0)
}

// takePart removes the oldest unread part, which must exist.
func (m *Machine) takePart(s *stream) abi.Record {
	id := ID{Inbox, s.first}
	e, err := ParseEntry(m.Host.Get(id))
	m.Host.Put(id, nil, 0)
	if err != nil {
		s.first = s.free
		return broken(lostPartText)
	}
	s.first = e.Event.Step
	if s.first == s.free {
		s.last = 0
	}
	return e.Event
}

// serveReads completes the oldest open read of each stream, if it can.
func (m *Machine) serveReads() {
	r := &m.Run
	var served []uint32
	for i := range r.Open {
		p := &r.Open[i]
		step := streamOf(p.Kind, p.Name)
		if step == 0 || slices.Contains(served, step) {
			continue
		}
		served = append(served, step)
		switch s := r.stream(step); {
		case p.resolved:
		case s == nil && r.stopped:
			m.completeRead(p, cancellation(0, cancelledText))
		case s == nil:
			m.completeRead(p, broken(noStreamText))
		case s.first != s.free:
			part := m.takePart(s)
			m.completeRead(p, part)
			if len(part.Value) == 0 {
				m.endStream(step)
			}
		}
	}
}

// completeRead queues a part. It arrives now, so a backlog does not delay a signal to stop, unless a
// reset has returned it with its earlier arrival.
func (m *Machine) completeRead(p *Pending, part abi.Record) {
	p.resolved, part.Step = true, p.Step
	if len(part.Key) > 0 {
		m.enqueueAt(part.Arrival(), nil, part)
	} else {
		m.enqueue(nil, part)
	}
}

func (m *Machine) endStream(step uint32) { m.endStreams(func(s stream) bool { return s.step == step }) }

// endStreams aborts streams, and deletes their unread parts.
func (m *Machine) endStreams(match func(stream) bool) {
	m.Run.streams = slices.DeleteFunc(m.Run.streams, func(s stream) bool {
		if !match(s) {
			return false
		}
		if !s.ended {
			m.abortRequest(s.step)
		}
		for s.first != s.free {
			m.takePart(&s)
		}
		return true
	})
}

// rewindStreams returns the parts that discarded reads took to the streams of the kept requests. A
// stream that was aborted since then breaks off after those parts.
func (m *Machine) rewindStreams(w *rewind) {
	r := &m.Run
	for _, part := range slices.Backward(w.parts) {
		s := r.stream(part.Step)
		if s == nil {
			s = r.addStream(stream{step: part.Step, ended: true, shielded: true})
			m.keepPart(s, broken(noStreamText))
		}
		next := s.first
		s.first = r.reserveNumber()
		m.putPart(s.first, next, part)
	}
}
