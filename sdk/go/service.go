package weir

import (
	"cmp"
	"errors"

	"github.com/weir-run/weir/sdk/abi"
)

// Client calls one HTTP service. Get it from [Service].
type Client struct{ id string }

// Service declares that the module calls the service with this ID in module.yaml. Call it in a
// package-level variable declaration.
func Service(id string) Client {
	registered.require(abi.FeatureHTTP)
	registered.services = appendQuoted(comma(registered.services, len(registered.services)), id)
	return Client{id}
}

// Request is a call to a service.
type Request struct {
	Method string // the default is POST
	Path   string // percent-encoded path and query, appended to the service's URL
	Header Header
	Body   []byte
	JSON   any // as in Response
	// Handler names the handler of the calling function that receives the result; see HandleResult.
	Handler string
	// Tag is returned with the result, to tell calls apart. The service does not see it.
	Tag string
	// Stream delivers a 2xx response in parts as they arrive; see Result.More. It needs edition 2.
	Stream bool
}

// Call sends a request after the invocation commits, and retries it by the service's policy. The
// service may receive it more than once, always with the same Idempotency-Key header. The current
// address receives exactly one final result. An invalid request fails the invocation.
func (s Client) Call(c *Call, r Request) {
	if max(len(s.id), len(r.Method), len(r.Handler)) > abi.MaxName {
		c.fail(errTooLong)
		return
	}
	value, ext := encodeHTTP(c, r.Header, r.Body, r.JSON)
	if r.Tag != "" {
		ext = abi.AppendHeader(ext, abi.HeaderTag, r.Tag)
	}
	if r.Stream {
		if !registered.edition.ExtendsCalls() {
			c.fail(errCallEdition)
			return
		}
		ext = abi.AppendHeader(ext, abi.HeaderStream, abi.StreamAlways)
	}
	c.pass.Op(&abi.Op{
		Kind: abi.Request, Target: bytesOf(s.id), Type: bytesOf(cmp.Or(r.Method, "POST")), Key: bytesOf(r.Path),
		Topic: bytesOf(r.Handler), Value: value, Ext: ext,
	})
}

var errCallEdition = errors.New("weir: streaming and cancelling a service call need weir.Edition(2)")

// Cancel ends the current address's pending calls to this service that have the tag. Each gets a
// final result with an error and status 499. The service may still act on them. It needs edition 2.
func (s Client) Cancel(c *Call, tag string) {
	switch {
	case !registered.edition.ExtendsCalls():
		c.fail(errCallEdition)
	case tag == "":
		c.fail(errors.New("weir: Cancel needs the tag of a call"))
	case len(s.id) > abi.MaxName:
		c.fail(errTooLong)
	default:
		ext := abi.AppendHeader(abi.AppendHeader(nil, abi.HeaderCancel, "1"), abi.HeaderTag, tag)
		c.pass.Op(&abi.Op{Kind: abi.Request, Target: bytesOf(s.id), Ext: ext})
	}
}

// Result is the outcome of a service call. [Call.Header] returns the response's headers by their
// lower-case names.
type Result struct {
	Status int    // of the last attempt; 0 if it got no response
	Body   []byte // valid until the handler returns
	Tag    string
	// Err is set if Weir gave up. If it matches ErrOutcomeUnknown, the service may have acted.
	Err error
	// More is set on each part of a streamed response. The final result follows without a body, and
	// has Err if the response broke off.
	More bool
	Part int // the number of earlier results of this call
}

// OK reports whether the result has a 2xx status and no error.
func (r Result) OK() bool { return r.Err == nil && r.Status/100 == 2 }

// HandleResult registers an internal handler, named like "shop/order#charged", for the results of
// service calls.
func HandleResult(name string, fn func(*Call, Result) error, states ...Declared) {
	HandleInternal(name, func(c *Call, body []byte) error {
		ext := c.pass.Ext()
		status, ok := parseDecimal(abi.PseudoHeader(ext, abi.HeaderStatus))
		if !ok {
			return &valueError{"the message is not the result of a service call"}
		}
		r := Result{Status: int(status), Body: body, Tag: string(abi.PseudoHeader(ext, abi.HeaderTag))}
		part, _ := parseDecimal(abi.PseudoHeader(ext, abi.HeaderPart)) // absent unless it is streamed
		r.Part, r.More = int(part), abi.PseudoHeader(ext, abi.HeaderMore) != nil
		if cause := abi.PseudoHeader(ext, abi.HeaderError); cause != nil {
			r.Err = &serviceError{string(cause), abi.PseudoHeader(ext, abi.HeaderUnknown) != nil}
		}
		return fn(c, r)
	}, states...)
}

// serviceError is the Result.Err of a function's call.
type serviceError struct {
	text    string
	unknown bool
}

func (e *serviceError) Error() string { return e.text }

func (e *serviceError) Is(target error) bool { return e.unknown && target == ErrOutcomeUnknown }
