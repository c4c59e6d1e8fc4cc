package weir

import "github.com/weir-run/weir/sdk/abi"

// Ordered makes a registered function receive each key's messages in event-time order, merged with
// its event-time timers. A message waits until the function's watermark reaches its time. Call Ordered
// from init, after [Handle]. It implies [EventTime].
//
// Among messages with the same time, those for the handlers in priority go first, in that order. The
// default handler is "".
//
//	weir.Ordered("shop/item", "price") // a price applies to the orders of its own millisecond
//
// Requests, service results, delayed messages and a key's messages to itself do not wait. Any other
// late message becomes a dead letter, unless the function was passed to [AcceptLate].
func Ordered(function string, priority ...string) {
	if !registered.has(function) {
		panic("weir: Ordered(" + quoted(function) + "): register the function first, and name it without a handler")
	}
	EventTime(function)
	f := registered.function(function)
	f.ordered = true
	for _, handler := range priority {
		f.priority = appendQuoted(comma(f.priority, len(f.priority)), handler)
	}
	registered.require(abi.FeatureOrderedMessages)
}

// AcceptLate makes an ordered function receive late messages at once, out of order. Call it from
// init, after [Ordered].
func AcceptLate(function string) {
	if !registered.has(function) || !registered.function(function).ordered {
		panic("weir: AcceptLate(" + quoted(function) + "): call weir.Ordered first")
	}
	registered.function(function).acceptsLate = true
}

// describeOrder appends the field of "eventTime" that marks an ordered function.
func (f *function) describeOrder(b []byte) []byte {
	if !f.ordered {
		return b
	}
	b = append(b, `,"ordered":{"priority":[`+string(f.priority)+`]`...)
	if f.acceptsLate {
		b = append(b, `,"acceptLate":true`...)
	}
	return append(b, '}')
}

// InOrder reports whether the message or timer has waited for its turn in event-time order. It is
// false for one that was delivered at once, and in a function that was not passed to [Ordered].
func (c *Call) InOrder() bool {
	for tag, _, rest, ok := abi.NextExt(c.pass.Ext()); ok; tag, _, rest, ok = abi.NextExt(rest) {
		if tag == abi.TagInOrder {
			return true
		}
	}
	return false
}
