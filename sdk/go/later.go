package weir

import (
	"errors"
	"strconv"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Later builds a delayed message. Get one from [Call.After] or [Call.At], optionally set a token,
// and then call one of its Send methods.
type Later struct {
	call  *Call
	kind  abi.OpKind
	delay int64 // ms; the event time if kind is abi.At
	token string
}

var errToken = errors.New("a delayed message token must have 1 to " + strconv.Itoa(abi.MaxToken) + " bytes")

// After starts a message that is delayed by d, counted from [Call.Now] and rounded up to a
// millisecond. It is delivered once, at or soon after that time, and survives restarts. If d is
// not positive, the delay is 1 ms. The invocation fails if d exceeds 10 years.
//
// To set a timer, send a delayed message to the current address:
//
//	c.After(30*time.Minute).Token("close").SendString(c.Function(), c.Key(), "close")
func (c *Call) After(d time.Duration) Later {
	if d = max(d, time.Millisecond); d > abi.MaxDelay*time.Millisecond {
		c.fail(errors.New("invalid message delay " + d.String() + ": want at most ten years, 87600h"))
	}
	return Later{call: c, kind: abi.Later, delay: int64((d + time.Millisecond - 1) / time.Millisecond)}
}

// Token names the message for [Call.Cancel]. A token has 1 to 255 bytes. The message replaces any
// pending one that the current address sent with the same token.
func (l Later) Token(token string) Later {
	checkToken(l.call, token)
	l.token = token
	return l
}

// Cancel cancels the pending delayed message that the current address sent with this token, if any.
func (c *Call) Cancel(token string) {
	if checkToken(c, token) {
		c.pass.Op(&abi.Op{Kind: abi.Cancel, Topic: bytesOf(token)})
	}
}

func checkToken(c *Call, token string) bool {
	ok := token != "" && len(token) <= abi.MaxToken
	if !ok {
		c.fail(errToken)
	}
	return ok
}

// Send schedules n for the given function type and key if the invocation succeeds.
func (l Later) Send(function, key string, n int64) {
	var digits [20]byte
	l.SendBytes(function, key, strconv.AppendInt(digits[:0], n, 10))
}

// SendString is like Send for a string.
func (l Later) SendString(function, key, s string) { l.SendBytes(function, key, bytesOf(s)) }

// SendBytes is like Send for bytes. It copies value.
func (l Later) SendBytes(function, key string, value []byte) { l.SendTyped(function, key, "", value) }

// SendJSON is like Send but encodes v as JSON. An encoding error fails the invocation.
func (l Later) SendJSON(function, key string, v any) {
	if text, ok := l.call.json(v); ok {
		l.SendBytes(function, key, text)
	}
}

// SendTyped is like SendBytes but also sets the value type, which StateFun SDKs expect.
func (l Later) SendTyped(function, key, valueType string, value []byte) {
	if len(function) > abi.MaxName || len(valueType) > abi.MaxName {
		l.call.fail(errTooLong)
		return
	}
	l.call.pass.Op(&abi.Op{
		Kind: l.kind, Target: bytesOf(function), Key: bytesOf(key), Value: value, Type: bytesOf(valueType), Topic: bytesOf(l.token), Delay: l.delay,
	})
}
