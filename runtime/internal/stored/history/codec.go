package history

import (
	"encoding/binary"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// format is the first byte of an entry and of a head.
const format = 1

var errDamaged = fmt.Errorf("an entry of a key's history is %w", checkpoint.ErrDamaged)

// Append appends the stored form of e.
func (e *Entry) Append(to []byte) []byte {
	c := codec{data: append(to, format)}
	c.entry(e)
	return c.data
}

// Parse decodes an entry. The result does not refer to value.
func Parse(value []byte) (*Entry, error) {
	if err := checkFormat(value); err != nil {
		return nil, err
	}
	c, e := codec{data: value[1:], reading: true}, new(Entry)
	c.entry(e)
	if c.damaged || len(c.data) > 0 {
		return nil, errDamaged
	}
	return e, nil
}

func checkFormat(value []byte) error {
	switch {
	case len(value) == 0 || value[0] == 0:
		return errDamaged
	case value[0] > format:
		return fmt.Errorf("an entry of a key's history has format %d: %w", value[0], checkpoint.ErrNewer)
	}
	return nil
}

// codec reads or writes fields, so that the layout is written down once. Writing changes no field.
type codec struct {
	data             []byte
	reading, damaged bool
}

func (c *codec) entry(e *Entry) {
	c.text((*string)(&e.Outcome))
	c.time(&e.Time)
	number(c, &e.Version)
	number(c, &e.Skipped)
	c.flags(&e.Interrupted, &e.Redacted, &e.Replayed, &e.Shortened)
	number(c, &e.Failures)
	c.time(&e.FirstFailure)
	number(c, &e.Attempt)
	number(c, &e.Omitted)
	c.text(&e.Handler, &e.Source, &e.Origin, &e.Error)
	c.address(&e.Sender)
	c.time(&e.EventTime)
	c.payload(&e.Input)
	for i := range list(c, &e.States) {
		s := &e.States[i]
		c.text(&s.Name, &s.Type)
		c.flags(&s.Changed)
		c.payloads(&s.Entry, &s.Before, &s.After)
	}
	for i := range list(c, &e.Effects) {
		effect := &e.Effects[i]
		c.text(&effect.Kind, &effect.Target, &effect.Topic, &effect.Token)
		c.address(&effect.To)
		c.payloads(&effect.Key, &effect.Value)
		c.time(&effect.Due)
		number(c, &effect.Status)
	}
	for i := range list(c, &e.Logs) {
		line := &e.Logs[i]
		c.text(&line.Level, &line.Text, &line.Source)
	}
}

func number[T int | int64 | uint64](c *codec, n *T) {
	if !c.reading {
		c.data = binary.AppendUvarint(c.data, uint64(*n))
		return
	}
	value, size := binary.Uvarint(c.data)
	if size <= 0 {
		c.data, c.damaged = nil, true
		return
	}
	*n, c.data = T(value), c.data[size:]
}

// length codes the length of something that takes at least as many bytes.
func (c *codec) length(n int) int {
	number(c, &n)
	if c.reading && (n < 0 || n > len(c.data)) {
		c.data, c.damaged = nil, true
		return 0
	}
	return n
}

func list[T any](c *codec, items *[]T) int {
	n := c.length(len(*items))
	if c.reading {
		*items = make([]T, n)
	}
	return n
}

// optional codes whether p is set, and allocates it for a reader.
func optional[T any](c *codec, p **T) bool {
	present := *p != nil
	c.flags(&present)
	if c.reading && present {
		*p = new(T)
	}
	return present
}

func (c *codec) text(texts ...*string) {
	for _, s := range texts {
		if n := c.length(len(*s)); c.reading {
			*s, c.data = string(c.data[:n]), c.data[n:]
		} else {
			c.data = append(c.data, *s...)
		}
	}
}

func (c *codec) flags(flags ...*bool) {
	var bits uint64
	for i, set := range flags {
		if *set {
			bits |= 1 << i
		}
	}
	number(c, &bits)
	if c.reading {
		for i, set := range flags {
			*set = bits&(1<<i) != 0
		}
	}
}

// time codes Unix milliseconds plus 1, and 0 for the zero time.
func (c *codec) time(t *time.Time) {
	var n int64
	if !t.IsZero() {
		n = max(t.UnixMilli(), 0) + 1
	}
	number(c, &n)
	if c.reading && n != 0 {
		*t = time.UnixMilli(n - 1).UTC()
	}
}

func (c *codec) address(p **wire.KeyAddress) {
	if !optional(c, p) {
		return
	}
	a := *p
	c.text(&a.Function, &a.Key)
	if c.reading && !utf8.ValidString(a.Key) {
		a.KeyBytes = []byte(a.Key)
	}
}

func (c *codec) payloads(payloads ...**wire.Payload) {
	for _, p := range payloads {
		if optional(c, p) {
			c.payload(*p)
		}
	}
}

func (c *codec) payload(p *wire.Payload) {
	isBinary, kept := len(p.Bytes) > 0, p.Text
	if isBinary {
		kept = string(p.Bytes)
	}
	c.flags(&isBinary, &p.Truncated)
	number(c, &p.Size)
	c.text(&kept)
	if c.reading && isBinary {
		p.Bytes = []byte(kept)
	} else if c.reading {
		p.Text = kept
	}
}
