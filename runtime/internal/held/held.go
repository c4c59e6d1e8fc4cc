// Package held defines the stored form of requests whose replies are held, and of the links that
// lead back to such a request from the messages that it caused.
//
// A request fails if one of those messages fails and no other one can still complete it. The end of
// the work is detected by credit recovery: a request starts with FullCredit, each invocation divides
// its credit among the messages that it sends, and one that sends none returns it in a report.
package held

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
)

// FullCredit is the credit of all the messages of one request together.
const FullCredit = 1 << 63

// Waiter is a request whose response a function holds.
//
// A token's waiters are one JSON entry among the stored responses. Each waiter's Idempotency-Key has
// a placeholder response that names the token, so a retry waits too instead of running again.
type Waiter struct {
	Idempotency string  `json:"idempotency,omitempty"` // name of the placeholder
	Handler     *string `json:"handler,omitempty"`     // scope of the placeholder
	Retries     string  `json:"retries,omitempty"`     // Idempotency of the request that this one repeats
	Correlation uint64  `json:"correlation,omitempty"` // matches no client after a restart
	Caller      []byte  `json:"caller,omitempty"`      // return address of a workflow's call
	Expires     int64   `json:"expires"`

	User functions.User `json:"user,omitempty"` // set only with Idempotency

	Request uint64          `json:"request,omitempty"` // matches Link.Request
	Credit  uint64          `json:"credit,omitempty"`  // not returned yet
	Failure *router.Problem `json:"failure,omitempty"` // of the first message that failed

	Kept []byte `json:"kept,omitempty"` // a message that identifies the request in the input log
}

// Failed reports whether the request's response is its Failure.
func (w *Waiter) Failed() bool { return w.Failure != nil && w.Credit == 0 }

// ParseWaiters decodes a token's entry, and omits the waiters that have expired by now.
func ParseWaiters(value []byte, now int64) ([]Waiter, error) {
	var waiters []Waiter
	if err := json.Unmarshal(value, &waiters); err != nil {
		return nil, fmt.Errorf("decode held requests: %w", err)
	}
	return slices.DeleteFunc(waiters, func(w Waiter) bool { return w.Expires <= now }), nil
}

// Response is the stored form of a response.
type Response struct {
	router.Answer
	// Handler is nil in the responses of earlier releases, which match every handler.
	Handler *string `json:",omitempty"`
}

// ResponseKey returns the state key of an address's stored response with the given name.
func ResponseKey(function uint16, key, name []byte) []byte {
	b := make([]byte, 0, 4+len(key)+len(name))
	b = binary.LittleEndian.AppendUint16(b, function)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(key)))
	return append(append(b, key...), name...)
}

// HandlerName returns the name of a handler's response to an Idempotency-Key that another handler may use too.
func HandlerName(handler string, key []byte) []byte {
	return fmt.Appendf(nil, "\x01%x", sha256.Sum256([]byte(handler+"\x00"+string(key))))
}

// TokenName returns the name of a token's entry. No Idempotency-Key starts with a zero byte.
func TokenName(token []byte) []byte { return append([]byte{0}, token...) }

// Link identifies the held request that caused a message.
type Link struct {
	Request    uint64
	Credit     uint64
	Function   uint16
	Token, Key []byte
}

// linkHeader is the size of the request, credit, function and token length.
const linkHeader = 8 + 8 + 2 + 1

// Append appends the link to a message's extensions.
func (l *Link) Append(ext []byte) []byte {
	le := binary.LittleEndian
	var room [128]byte
	b := le.AppendUint16(le.AppendUint64(le.AppendUint64(room[:0], l.Request), l.Credit), l.Function)
	b = append(append(append(b, byte(len(l.Token))), l.Token...), l.Key...)
	return functions.AppendExt(ext, tags.Link, b)
}

// LinkOf returns a view of the link in a message's extensions, if there is one.
func LinkOf(ext []byte) (Link, bool) {
	b, le := functions.Ext(ext, tags.Link), binary.LittleEndian
	if len(b) < linkHeader {
		return Link{}, false
	}
	key := linkHeader + int(b[linkHeader-1])
	if key >= len(b) {
		return Link{}, false
	}
	return Link{Request: le.Uint64(b), Credit: le.Uint64(b[8:]), Function: le.Uint16(b[16:]), Token: b[linkHeader:key], Key: b[key:]}, true
}

// IsReport reports whether m returns credit to a request. Its value is a router.Problem as JSON, or
// empty. A report is a state read without a caller, so that earlier releases ignore it.
// The notice of a held call, with tags.Pause, travels in the same way.
func IsReport(m *functions.Message) bool {
	return m.Kind == functions.KindRead && (functions.Ext(m.Ext, tags.Link) != nil || functions.Ext(m.Ext, tags.Pause) != nil)
}
