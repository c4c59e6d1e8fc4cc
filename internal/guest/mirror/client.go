package mirror

import (
	"slices"

	"github.com/weir-run/weir/internal/guest/worker"
	"github.com/weir-run/weir/sdk/abi"
)

// Client is the Maps of a guest in a worker.
type Client struct {
	// Ask sends the result of Flush and a request, and returns the result of Server.Respond.
	Ask func(request []byte) worker.Fields

	start       []byte
	begun       bool
	prefetching bool
	groups      [][]collection
	memory      []byte // of keys and values

	request, deferred, wanted worker.Message
}

// Reset prepares a call. start is from Server.Begin, and must stay valid during the call.
func (c *Client) Reset(start []byte) { c.start, c.begun = start, false }

// Begin discards the call's writes.
func (c *Client) Begin() {
	c.memory, c.request, c.deferred, c.wanted = worker.Reuse(c.memory), worker.Reuse(c.request), c.deferred[:0], c.wanted[:0]
	if c.begun {
		c.deferred = c.deferred.Int(opBegin, 0, 0, 0).Bytes(nil).Bytes(nil)
	}
	f := worker.Fields{Rest: c.start}
	c.begun, c.prefetching = true, f.Bool()
	c.groups = resize(c.groups, f.Int())
	for group := range c.groups {
		kinds := f.Bytes()
		c.groups[group] = resize(c.groups[group], len(kinds))
		for index, kind := range kinds {
			c.groups[group][index].kind = kind
			c.groups[group][index].forget()
		}
	}
	c.readCopies(&f)
	for f.More() {
		c.find(f.Int(), f.Int()).put(entry{f.Bytes(), f.Bytes(), f.Bool()})
	}
}

func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// Flush appends the input of Server.Apply to m. last means that the call has ended.
func (c *Client) Flush(m worker.Message, last bool) worker.Message {
	if last && c.prefetching {
		m = m.Bytes(nil).Bytes(c.wanted)
	} else {
		m = m.Bytes(c.deferred).Bytes(nil)
	}
	c.deferred = c.deferred[:0]
	return m
}

// find returns a collection, which is Opaque if it is unknown.
func (c *Client) find(group, index int) *collection {
	if group < 0 || group >= len(c.groups) || index < 0 || index >= len(c.groups[group]) {
		return &collection{}
	}
	return &c.groups[group][index]
}

func (c *Client) keep(b []byte) []byte {
	c.memory = append(c.memory, b...)
	return c.memory[len(c.memory)-len(b):]
}

// MapGet implements abi.Maps.
func (c *Client) MapGet(group, index int, key, out []byte) int {
	if l := c.find(group, index); len(key) <= abi.MaxMapKey {
		e, known := l.get(key)
		switch {
		case e.present:
			if len(e.value) <= len(out) {
				copy(out, e.value)
			}
			return len(e.value)
		case known:
			return abi.MapAbsent
		case c.prefetching && prefetches(l.kind):
			if len(c.wanted) < flushBytes {
				c.wanted = c.wanted.Int(group, index).Bytes(key)
			}
			return abi.MapAbsent
		}
	}
	n, _ := c.read(opGet, group, index, key, false, out)
	return n
}

// MapNext implements abi.Maps.
func (c *Client) MapNext(group, index int, from []byte, behind bool, out []byte) (n int, work int64) {
	switch l := c.find(group, index&^abi.MapWhole); {
	case !l.complete || l.kind >= Sum:
	case index&abi.MapWhole == 0:
		return l.scan(from, behind, out)
	case l.kind != List && len(out) >= abi.EntryHeader+8:
		return abi.PutEntry(out, nil, l.number(int64(len(l.entries)))), entryFuel
	}
	return c.read(opNext, group, index, from, behind, out)
}

func (c *Client) read(op, group, index int, key []byte, behind bool, out []byte) (n int, work int64) {
	c.request = c.request[:0].Int(op, group, index, min(len(out), maxRead)).Bytes(key).Bool(behind)
	f := c.Ask(c.request)
	n, work = f.Int(), int64(f.Int())
	copy(out, f.Bytes())
	c.readCopies(&f)
	return n, work
}

// readCopies reads the output of Server.copyGroups, and the flag that ends it.
func (c *Client) readCopies(f *worker.Fields) {
	for f.Bool() {
		c.find(f.Int(), f.Int()).fill(f.Int(), f.Bool(), c.keep(f.Bytes()))
	}
}

// MapSet implements abi.Maps.
func (c *Client) MapSet(group, message, index int, key, value []byte) int {
	return c.write(opSet, group, message, index, key, value)
}

// MapDelete implements abi.Maps.
func (c *Client) MapDelete(group, message, index int, key []byte) int {
	return c.write(opDelete, group, message, index, key, nil)
}

func (c *Client) write(op, group, message, index int, key, value []byte) int {
	l, applied := c.find(group, index&^abi.MapWhole), false
	switch {
	case l.kind == Opaque || l.kind == Broadcast || len(key) > abi.MaxMapKey || len(value) > smallBytes:
	case index&abi.MapWhole == 0:
		applied = l.write(entry{c.keep(key), c.keep(value), op == opSet})
	case op == opDelete:
		applied = l.deleteWhole(key)
	}
	if applied && len(c.deferred) < flushBytes {
		c.deferred = c.deferred.Int(op, group, message, index).Bytes(key).Bytes(value)
		return 0
	}
	c.request = c.request[:0].Int(op, group, message, index).Bytes(key).Bytes(value)
	f := c.Ask(c.request)
	result := f.Int()
	if !applied || result != 0 {
		l.forget()
	}
	return result
}
