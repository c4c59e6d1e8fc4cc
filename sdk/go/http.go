package weir

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
)

// Header holds HTTP headers. An http.Header is assignable to it.
type Header = map[string][]string

// Response is an HTTP response.
type Response struct {
	Status int // 200 to 599; 0 means 200
	Header Header
	Body   []byte
	JSON   any // if not nil, it is encoded as the body, whose default type is application/json
}

// jsonContentType is the encoded header "content-type: application/json".
const jsonContentType = "\x02\x00\x00\x00\x1e\x00\x00\x00\x0c\x00content-typeapplication/json"

// textContentType is the encoded header "content-type: text/plain; charset=utf-8".
const textContentType = "\x02\x00\x00\x00\x27\x00\x00\x00\x0c\x00content-typetext/plain; charset=utf-8"

var errHoldToken = errors.New("the token of a held reply must have 1 to 255 bytes")

// Respond is like [Call.Reply], with a status and headers. The invocation's effects are committed
// whatever the status; to discard them, return a [Terminal] error.
func (c *Call) Respond(r Response) error { return reply(c, r.op(c, abi.Respond)) }

// Hold keeps the HTTP request waiting until an invocation of the same address calls [Call.Complete]
// with the token. It replaces the reply, and does nothing if the message is not a request. Several
// requests can wait for one token.
func (c *Call) Hold(token string) error {
	return reply(c, &abi.Op{Kind: abi.Hold, Topic: holdToken(c, token)})
}

// Complete responds to the requests that the current address holds under the token, if any.
func (c *Call) Complete(token string, r Response) error {
	op := r.op(c, abi.Complete)
	op.Topic = holdToken(c, token)
	c.pass.Op(op)
	return c.err
}

func holdToken(c *Call, token string) []byte {
	if token == "" || len(token) > abi.MaxToken {
		c.fail(errHoldToken)
		return nil
	}
	return bytesOf(token)
}

func reply(c *Call, op *abi.Op) error {
	if c.replied == c.pass.Turn() {
		return failReplied(c)
	}
	c.replied = c.pass.Turn()
	c.pass.Op(op)
	return c.err
}

func (r *Response) op(c *Call, kind abi.OpKind) *abi.Op {
	op := &abi.Op{Kind: kind}
	op.Value, op.Ext = encodeHTTP(c, r.Header, r.Body, r.JSON)
	if r.Status != 0 {
		op.Ext = abi.AppendHeader(op.Ext, abi.HeaderStatus, strconv.Itoa(r.Status))
	}
	return op
}

// encodeHTTP returns an op's value and extensions. An error fails the invocation.
func encodeHTTP(c *Call, header Header, body []byte, json any) (value, ext []byte) {
	names, typed := make([]string, 0, len(header)), false
	for name := range header {
		if len(name) > abi.MaxName || strings.HasPrefix(name, ":") {
			c.fail(errors.New(quoted(name[:min(len(name), maxQuoted)]) + " is not a valid header name"))
		}
		names, typed = append(names, name), typed || strings.EqualFold(name, "content-type")
	}
	slices.Sort(names)
	for _, name := range names {
		for _, v := range header[name] {
			ext = abi.AppendHeader(ext, name, v)
		}
	}
	if json == nil {
		return body, ext
	}
	if body != nil {
		c.fail(errors.New("set either Body or JSON, not both"))
	}
	if value, _ = c.json(json); !typed {
		ext = append(ext, jsonContentType...)
	}
	return value, ext
}

// RawQuery returns the request's query string as it was sent, without the "?".
func (c *Call) RawQuery() string { return string(abi.PseudoHeader(c.pass.Ext(), abi.HeaderQuery)) }

// Query returns the first value of a query parameter, or "" if there is none.
func (c *Call) Query(name string) string { return queryValue(c.RawQuery(), name) }

func queryValue(query, name string) string {
	for _, pair := range strings.Split(query, "&") {
		if key, value, _ := strings.Cut(pair, "="); unescape(key) == name {
			return unescape(value)
		}
	}
	return ""
}

// unescape decodes a query component and keeps malformed escapes, as browsers do. Importing net/url
// would enlarge every module.
func unescape(s string) string {
	var b []byte
	for s = strings.ReplaceAll(s, "+", " "); s != ""; s = s[1:] {
		next := s[0]
		if next == '%' && len(s) > 2 {
			if n, err := strconv.ParseUint(s[1:3], 16, 8); err == nil {
				next, s = byte(n), s[2:]
			}
		}
		b = append(b, next)
	}
	return string(b)
}

// isPseudoHeader reports whether a header of the message is Weir's own.
func isPseudoHeader(c *Call, name []byte) bool {
	return len(name) > 0 && name[0] == ':' && abi.PseudoHeader(c.pass.Ext(), view(name)) != nil
}

// Respond is equivalent to [Call.Respond].
func Respond(c *Call, r Response) error { return c.Respond(r) }

// Hold is equivalent to [Call.Hold].
func Hold(c *Call, token string) error { return c.Hold(token) }

// Complete is equivalent to [Call.Complete].
func Complete(c *Call, token string, r Response) error { return c.Complete(token, r) }

// RawQuery is equivalent to [Call.RawQuery].
func RawQuery(c *Call) string { return c.RawQuery() }

// Query is equivalent to [Call.Query].
func Query(c *Call, name string) string { return c.Query(name) }
