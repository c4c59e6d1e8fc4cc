package remote

import (
	"cmp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/held"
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
	// skew is how far the clock of a replica has been ahead, in milliseconds. A response that arrives in
	// time proves that, so a wrong clock cannot make every request look expired.
	skew int64
}

// timeout returns how long a call waits for its response.
func (e *endpoint) timeout() time.Duration {
	return min(e.spec.CallTimeout, cmp.Or(e.spec.ReadTimeout, e.spec.CallTimeout))
}

func (e *endpoint) hasRoom() bool { return e.calls < e.spec.Connections && e.bytes < flightBytes }

func (e *endpoint) replies() bool { return endpointurl.Replies(e.spec.URL) }

func (e *endpoint) extended() bool { return endpointurl.Extended(e.spec.URL) }

// repliesTo reports whether m gets a caller that takes a reply. A redriven record or message gets
// none, although it travels as a request.
func (e *endpoint) repliesTo(m *functions.Message) bool {
	return e.replies() && held.AwaitsReply(m) && deadletter.OriginalKind(m) == m.Kind
}

// describe prefixes an error with the URL of a function, without a query that may hold a token.
func (e *endpoint) describe(name string, err error) string {
	url, _, _ := strings.Cut(endpointurl.Template(e.spec.URL), "?")
	return "endpoint " + strings.ReplaceAll(url, functions.NamePlaceholder, name) + ": " + err.Error()
}

// send runs on a worker of the pool.
func (c *call) send() {
	f := c.address.function
	c.response, c.err = f.endpoint.client.Post(f.text, c.request)
}
