package remote

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// Client sends requests to one endpoint. It must be safe for concurrent use.
type Client interface {
	// Post sends a ToFunction message for the function with the given name, and returns the
	// FromFunction message.
	Post(name string, body []byte) ([]byte, error)
	// Close makes current and later calls of Post return.
	Close()
}

// endpoint runs calls on worker goroutines, which it reuses because their stacks have grown.
type endpoint struct {
	spec      *functions.Endpoint
	client    Client
	completed *wire.Inbox[*call]
	failure   atomic.Pointer[string] // of the last call

	calls, bytes int // in flight
	idle         []chan *call
	busy         []*call // not a map, so that snapshots have a reproducible order
	workers      sync.WaitGroup
}

func (e *endpoint) hasRoom() bool { return e.calls < e.spec.Connections && e.bytes < flightBytes }

// describe prefixes an error with the URL of a function, without a query that may hold a token.
func (e *endpoint) describe(name string, err error) string {
	url, _, _ := strings.Cut(e.spec.URL, "?")
	return "endpoint " + strings.ReplaceAll(url, functions.NamePlaceholder, name) + ": " + err.Error()
}

func (e *endpoint) start(c *call) {
	if last := len(e.idle) - 1; last >= 0 {
		c.worker, e.idle = e.idle[last], e.idle[:last]
	} else {
		worker := make(chan *call, 1)
		c.worker = worker
		e.workers.Go(func() { e.work(worker) })
	}
	c.index, e.busy = len(e.busy), append(e.busy, c)
	e.calls++
	e.bytes += len(c.request)
	c.worker <- c
}

func (e *endpoint) work(calls <-chan *call) {
	for c := range calls {
		c.response, c.err = e.client.Post(c.address.function.text, c.request)
		e.completed.Put(c)
	}
}

func (e *endpoint) finish(c *call) {
	last := len(e.busy) - 1
	e.busy[last].index = c.index
	e.busy[c.index] = e.busy[last]
	e.busy[last], e.busy = nil, e.busy[:last]
	e.idle = append(e.idle, c.worker)
	e.calls--
	e.bytes -= len(c.request)
}

func (e *endpoint) stopIdle() {
	for _, worker := range e.idle {
		close(worker)
	}
	e.idle = nil
}

func (e *endpoint) close() {
	e.client.Close()
	e.stopIdle()
	for _, c := range e.busy {
		close(c.worker)
	}
	e.busy = nil
	e.workers.Wait()
}
