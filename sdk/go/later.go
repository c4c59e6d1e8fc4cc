package weir

import (
	"errors"
	"strconv"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Later is a message that waits before it is sent: choose a token if need be, and end with one of the Send methods, which are
// those of Call.
type Later struct {
	call  *Call
	delay int64 // ms
	token string
}

var errToken = errors.New("a delayed message token must have 1 to " + strconv.Itoa(abi.MaxToken) + " bytes")

// After delays a message by d, counted from Now and rounded up to a millisecond: it is delivered then or soon after, once, also
// when Weir was down meanwhile. A d that is not positive or above ten years fails the invocation.
//
// A timer is a delayed message from a function to itself:
//
//	c.After(30*time.Minute).Token("close").SendString(c.Function(), c.Key(), "close")
func (c *Call) After(d time.Duration) Later {
	if d <= 0 || d > abi.MaxDelay*time.Millisecond {
		c.fail(errors.New("invalid message delay " + d.String() + ": want more than 0 and at most ten years, 87600h"))
	}
	return Later{call: c, delay: int64((d + time.Millisecond - 1) / time.Millisecond)}
}

// Token names the message, so that Cancel can take it back. The called address has one delayed message of that token at most:
// another one takes its place, with a delay of its own.
func (l Later) Token(token string) Later {
	l.call.checkToken(token)
	l.token = token
	return l
}

// Cancel takes back the delayed message that this address has sent with that token. There may be none, or none any more.
func (c *Call) Cancel(token string) {
	if c.checkToken(token) {
		c.pass.Op(&abi.Op{Kind: abi.Cancel, Topic: bytesOf(token)})
	}
}

func (c *Call) checkToken(token string) bool {
	ok := token != "" && len(token) <= abi.MaxToken
	if !ok {
		c.fail(errToken)
	}
	return ok
}

// Send sends a number.
func (l Later) Send(function, key string, n int64) {
	var digits [20]byte
	l.SendBytes(function, key, strconv.AppendInt(digits[:0], n, 10))
}

// SendString is Send with text.
func (l Later) SendString(function, key, s string) { l.SendBytes(function, key, bytesOf(s)) }

// SendBytes is Send with bytes, which it copies.
func (l Later) SendBytes(function, key string, value []byte) { l.SendTyped(function, key, "", value) }

// SendJSON is Send with v as JSON. A v that JSON cannot hold fails the invocation.
func (l Later) SendJSON(function, key string, v any) {
	if text, ok := l.call.json(v); ok {
		l.SendBytes(function, key, text)
	}
}

// SendTyped is SendBytes with the name of the value's type.
func (l Later) SendTyped(function, key, valueType string, value []byte) {
	if len(function) > abi.MaxName || len(valueType) > abi.MaxName {
		l.call.fail(errTooLong)
		return
	}
	l.call.pass.Op(&abi.Op{
		Kind: abi.Later, Target: bytesOf(function), Key: bytesOf(key), Value: value, Type: bytesOf(valueType), Topic: bytesOf(l.token), Delay: l.delay,
	})
}
