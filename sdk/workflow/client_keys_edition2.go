package workflow

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// clientKeys makes a fetch of edition 2 that sets its own Idempotency-Key obey the plan of a reset.
//
// Clients make keys from random numbers, which repeat by position, or from the clock, which does not
// repeat. So after a reset, a client's key shows only which requests are retries of each other.
// A key that the code chose is never spent, and so is sent as written; see generatedKeys.
type clientKeys struct {
	spent   []uint64 // sorted hashes of the generated keys that discarded steps have sent
	choices []keyChoice
}

// keyChoice is the key that a step has sent, and that its retries must send.
type keyChoice struct {
	step      uint32
	operation uint64 // see Command.operation; with the key that the client had set
	key       []byte
}

func (k *clientKeys) fields(c *codec) {
	for i := range list(c, &k.spent) {
		c.fixed(&k.spent[i])
	}
	for i := range list(c, &k.choices) {
		number(c, &k.choices[i].step)
		c.fixed(&k.choices[i].operation)
		c.bytes(&k.choices[i].key)
	}
}

// release forgets the choices of the steps after last.
func (k *clientKeys) release(last uint32) {
	k.choices = slices.DeleteFunc(k.choices, func(c keyChoice) bool { return c.step > last })
}

// extend records a reset that keeps the steps up to last.
func (k *clientKeys) extend(last uint32, planned *clientKeys) {
	k.release(last)
	k.spent = slices.Compact(slices.Sorted(slices.Values(slices.Concat(k.spent, planned.spent))))
	for _, choice := range planned.choices {
		if !slices.ContainsFunc(k.choices, func(c keyChoice) bool { return c.step == choice.step }) {
			k.choices = append(k.choices, choice)
		}
	}
}

func (k *clientKeys) isSpent(key []byte) bool {
	_, spent := slices.BinarySearch(k.spent, hash(&abi.Record{Key: key}))
	return spent
}

// ofRetry returns the key of the step that c retries, or nil.
func (k *clientKeys) ofRetry(c *Command) []byte {
	operation, first, hasKey := c.operation(), firstAttempt(&c.Record), c.ownKey() != nil
	for _, choice := range k.choices {
		if hasKey && choice.operation == operation || !hasKey && choice.step == first {
			return choice.key
		}
	}
	return nil
}

func (c *Command) keyHash() uint64 { return hash(&abi.Record{Key: c.ownKey()}) }

// operation is equal for identical fetches with the same key of their own.
func (c *Command) operation() uint64 { return c.Hash ^ c.keyHash() }

// inheritFetch is Run.pair for a fetch. It returns the key to send, or nil to change nothing.
func (r *Run) inheritFetch(c *Command) []byte {
	keys := &r.lineage.clientKeys
	if key := keys.ofRetry(c); key != nil {
		return key
	}
	d, key := r.pair(c), c.ownKey()
	switch spent := keys.isSpent(key); {
	case d != nil && d.ownKey != nil:
		if key == nil || spent || keys.isSpent(d.ownKey) {
			key = d.ownKey
		}
	case key == nil, d == nil && !spent:
		return nil
	case d != nil && d.step != 0:
		key = []byte(d.key(c.Hash))
	case spent || len(key) >= keyPreviewBytes:
		key = uuidOf(origin{run: r.ID, step: c.Step}.key(c.Hash))
	}
	keys.choices = append(keys.choices, keyChoice{c.Step, c.operation(), key})
	return key
}

// uuidOf derives a version 4 UUID, because some services accept no other key.
func uuidOf(seed string) []byte {
	b := sha256.Sum256([]byte(seed))
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Appendf(nil, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}

// withKey returns a copy of a fetch's extensions with another Idempotency-Key.
func withKey(ext, key []byte) (changed []byte) {
	for tag, v, rest, ok := abi.NextExt(ext); ok; tag, v, rest, ok = abi.NextExt(rest) {
		if name, _, _ := abi.SplitHeader(v); tag != abi.TagHeader || !bytes.EqualFold(name, []byte(idempotencyHeader)) {
			changed = abi.AppendExt(changed, tag, v)
		}
	}
	return abi.AppendHeader(changed, idempotencyHeader, key)
}

// noteClientKey takes each command of the journal, in order.
func (p *Plan) noteClientKey(c *Command) {
	if c.ownKey() == nil || isRefused(&c.Record) {
		return
	}
	if p.operations[c.operation()] == 0 {
		p.operations[c.operation()] = c.Step
	}
	if c.Step < p.rewind.to {
		return
	}
	if p.generated[string(c.ownKey())] {
		p.clientKeys.spent = append(p.clientKeys.spent, c.keyHash())
	}
	if first := p.firstAttempt(c); first < p.rewind.to {
		p.clientKeys.choices = append(p.clientKeys.choices, keyChoice{first, c.operation(), c.ownKey()})
	}
}

// firstAttempt returns the first step that sent the same request as c with the same key.
func (p *Plan) firstAttempt(c *Command) uint32 {
	if c.ownKey() != nil {
		return p.operations[c.operation()]
	}
	return firstAttempt(&c.Record)
}
