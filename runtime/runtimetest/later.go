package runtimetest

import "github.com/weir-run/weir/sdk/abi"

// SendLater sends a message after some ms, under a token when it has one.
func (c *Call) SendLater(function, key string, value []byte, delay int64, token string) {
	c.writer.Op(&abi.Op{Kind: abi.Later, Target: []byte(function), Key: []byte(key), Value: value, Delay: delay, Topic: []byte(token)})
}

// Cancel takes the delayed message with a token back.
func (c *Call) Cancel(token string) { c.writer.Op(&abi.Op{Kind: abi.Cancel, Topic: []byte(token)}) }

// SendAt sends a message when the function's watermark reaches at. token may be empty.
func (c *Call) SendAt(function, key string, value []byte, at int64, token string) {
	c.writer.Op(&abi.Op{Kind: abi.At, Target: []byte(function), Key: []byte(key), Value: value, Delay: at, Topic: []byte(token)})
}

// Watermark returns the watermark of an event-time function.
func (c *Call) Watermark() int64 {
	watermark, _ := abi.Watermark(c.Ext)
	return watermark
}
