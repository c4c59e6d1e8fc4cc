package remote

import (
	"strings"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
)

// Client sends requests to one endpoint. It must be safe for concurrent use.
type Client interface {
	// Post sends a ToFunction message for the function with the given name, and returns the
	// FromFunction message.
	Post(name string, body []byte) ([]byte, error)
	// Close makes current and later calls of Post return.
	Close()
}

// endpoint limits the calls in flight to one URL.
type endpoint struct {
	spec    *functions.Endpoint
	client  Client
	failure atomic.Pointer[string] // of the last call

	calls, bytes int // in flight
}

func (e *endpoint) hasRoom() bool { return e.calls < e.spec.Connections && e.bytes < flightBytes }

// describe prefixes an error with the URL of a function, without a query that may hold a token.
func (e *endpoint) describe(name string, err error) string {
	url, _, _ := strings.Cut(e.spec.URL, "?")
	return "endpoint " + strings.ReplaceAll(url, functions.NamePlaceholder, name) + ": " + err.Error()
}

// send runs on a worker of the pool.
func (c *call) send() {
	f := c.address.function
	c.response, c.err = f.endpoint.client.Post(f.text, c.request)
}
