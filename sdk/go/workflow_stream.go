package weir

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

var errStreamClosed = errors.New("the response was closed")

// Stream is a service's response, whose body may still be arriving. It is an [io.ReadCloser] that one
// branch at a time may read.
type Stream struct {
	Status int
	Header Header // with lower-case names

	request pending
	aborted func() error // see Workflow.Fetch
	reading *pending
	unread  []byte
	err     error // follows unread; nil while there are more parts
}

// Stream is like [Workflow.Request], but returns when a 2xx response starts. Any other response has one
// part. It needs edition 2.
func (wf *Workflow) Stream(service Client, r Request) (*Stream, error) {
	if !wf.run.enterEdition2("Stream") {
		return nil, errGoroutine
	}
	s := &Stream{request: pending{run: &wf.run, kind: abi.RecordRequest, name: service.id}}
	command := wf.run.requestCommand(service.id, &r)
	command.Ext = abi.AppendHeader(command.Ext, abi.HeaderStream, abi.StreamAlways)
	if err := s.open(&command); err != nil {
		return nil, err
	}
	return s, nil
}

// open makes the request, and waits for the start of its response.
func (s *Stream) open(command *abi.Record) error {
	p := &s.request
	p.run.begin(p, command)
	if err := s.await(p); err != nil {
		return err
	}
	s.Status, s.Header, s.unread = int(p.status), p.result.headers(), p.result.value
	if abi.PseudoHeader(p.result.ext, abi.HeaderMore) == nil {
		s.err = io.EOF
	}
	return p.err
}

// await waits for one of the stream's steps. It returns an error only if s.aborted ends the wait.
func (s *Stream) await(p *pending) error {
	r := s.request.run
	if s.aborted == nil {
		r.await(p)
		return nil
	}
	c := &condition{holds: func() bool { return s.aborted() != nil }}
	r.conditions = append(r.conditions, c)
	r.await(p, &c.pending)
	r.conditions = slices.DeleteFunc(r.conditions, func(other *condition) bool { return other == c })
	if p.order != 0 {
		return nil
	}
	s.abort(s.aborted())
	r.drop(p, 0)
	return s.err
}

// abort ends the request or the rest of its response.
func (s *Stream) abort(cause error) {
	r, step := s.request.run, s.request.step
	s.err = &CallError{Target: s.request.name, Message: cause.Error(), cause: cause, unknown: step != 0 && s.request.order == 0}
	if i := r.find(step); i >= 0 {
		r.open = slices.Delete(r.open, i, i+1)
	}
	if step != 0 {
		r.write(&abi.Record{Kind: abi.RecordDrop, Step: step, Status: abi.DropAborts})
	}
	if s.reading != nil && r.drop(s.reading, 0) {
		r.complete(s.reading, r.arrival)
	}
}

// fill waits until there is unread data, or returns why there is no more.
func (s *Stream) fill() error {
	r := s.request.run
	switch {
	case len(s.unread) > 0 || s.err != nil:
	case !r.enter():
		return errGoroutine
	case s.reading != nil:
		r.misuse("two branches are reading one response; if a read has lost a race, await its branch again")
	default:
		p := &pending{run: r, kind: abi.RecordWait, name: s.request.name, reads: true}
		r.begin(p, &abi.Record{Name: strconv.AppendUint([]byte(abi.StreamPrefix), uint64(s.request.step), 10)})
		p.kind, s.reading = abi.RecordRequest, p
		if s.await(p) == nil && s.err == nil {
			s.unread, s.err = p.result.value, p.err
		}
		s.reading = nil
	}
	if len(s.unread) > 0 {
		return nil
	}
	s.err = cmp.Or(s.err, io.EOF)
	return s.err
}

// Next waits for the next part of the body, which has whole server-sent events or lines of NDJSON. The
// error is [io.EOF] at the end, and a [*CallError] if the response broke off or the run was cancelled.
func (s *Stream) Next() (part []byte, err error) {
	err = s.fill()
	part, s.unread = s.unread, nil
	return part, err
}

// Read has the same errors as [Stream.Next].
func (s *Stream) Read(b []byte) (int, error) {
	err := s.fill()
	n := copy(b, s.unread)
	s.unread = s.unread[n:]
	return n, err
}

// Len returns the number of bytes that are left, or -1 if more may arrive.
func (s *Stream) Len() int {
	if s.err == nil {
		return -1
	}
	return len(s.unread)
}

// Close aborts the rest of the response, as the end of the run does. It returns nil.
func (s *Stream) Close() error {
	if s.err == nil && s.request.run.enter() {
		s.abort(errStreamClosed)
	}
	return nil
}
