package outbound

import (
	"errors"
	"fmt"
	"io"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
)

// streamingMark ends the stored path of a call whose response has begun. A path with a fragment is
// invalid, so a release without streams does not send the request again either.
const streamingMark = "#streaming"

var errInterrupted = errors.New("the job was restarted or moved")

// streams decides when to read the next part of each open response.
//
// A stream has at most one part in the queue: the next is read after it has been handled, so streams
// take turns, and slow readers build no backlog. If a part becomes a dead letter instead, the stream
// ends, so no part follows a gap. A run stores the parts that its code is not waiting for.
//
// Each part is counted in the stored call, in the epoch that queues it. A restored call with parts
// has lost its connection, and ends with errInterrupted.
type streams struct {
	unhandled map[string]*ticket // by token
	readable  []*ticket
}

// stream is the open response of a ticket. It occupies one request of the service's concurrency.
type stream struct {
	rest  router.ServiceStream
	token string
}

// take returns the ticket that waits for m to be handled, or nil.
func (s *streams) take(m *functions.Message) *ticket {
	if len(s.unhandled) == 0 {
		return nil
	}
	t := s.unhandled[string(functions.Ext(m.Ext, tags.Part))]
	if t != nil {
		delete(s.unhandled, t.stream.token)
	}
	return t
}

// Handled lets a stream continue if m is its part.
func (d *Dispatcher) Handled(m *functions.Message) {
	if t := d.streams.take(m); t != nil {
		d.streams.readable = append(d.streams.readable, t)
	}
}

// Lost ends a stream if m is its part, which will not be handled.
func (d *Dispatcher) Lost(m *functions.Message) {
	if t := d.streams.take(m); t != nil {
		d.endings = append(d.endings, ending{t, fmt.Errorf("the handler failed on part %s", abi.PseudoHeader(m.Ext, abi.HeaderPart))})
	}
}

// ReadParts starts reading the next part of each stream whose reader is ready for it.
func (d *Dispatcher) ReadParts() {
	for len(d.streams.readable) > 0 && !d.Queue.Congested() {
		if t := shift(&d.streams.readable); !t.forgotten {
			d.pool.Start(&attempt{ticket: t, rest: t.stream.rest})
		}
	}
}

// openStream delivers the first part. The request is dropped, because the call is stored again with
// each part.
func (d *Dispatcher) openStream(t *ticket, c *call, response *router.ServiceResponse) error {
	t.stream = &stream{response.Rest, string(c.timer.Token)}
	t.line.inFlight++
	c.Path += streamingMark
	c.Status, c.Earlier, c.timer.Message.Value = response.Status, nil, nil
	c.dropHeaders(func(name string) bool { return name != abi.HeaderTag })
	return d.deliverPart(t, c, response)
}

func (d *Dispatcher) continueStream(t *ticket, c *call, read *attempt) error {
	switch {
	case read.err == nil:
		read.response.Status = c.Status
		return d.deliverPart(t, c, &read.response)
	case read.err == io.EOF:
		return d.complete(t, c, result{ServiceResponse: router.ServiceResponse{Status: c.Status}})
	}
	d.health.attempted(t, output.Truncate(read.err.Error()))
	return d.breakStream(t, c, read.err)
}

func (d *Dispatcher) deliverPart(t *ticket, c *call, response *router.ServiceResponse) error {
	m := c.message(result{ServiceResponse: *response, more: true})
	m.Ext = functions.AppendExt(m.Ext, tags.Part, c.timer.Token)
	d.streams.unhandled[t.stream.token] = t
	d.deliver(t, m)
	c.Parts++
	return d.save(t, c)
}

func (d *Dispatcher) breakStream(t *ticket, c *call, cause error) error {
	c.LastError = output.Truncate(fmt.Sprintf("the response of service %s broke off after %d part(s): %v", c.Service, c.Parts, cause))
	d.reportFailure(c, false)
	return d.complete(t, c, failure(c.Status, c.LastError))
}
