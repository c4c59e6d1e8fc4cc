package weir

import (
	"cmp"
	"hash/fnv"
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

// openOrRepeat takes a fetch that equals a failed one for its retry, which gets the same Idempotency-Key.
func (s *Stream) openOrRepeat(command *abi.Record, digest uint64) error {
	r := s.request.run
	first, repeats := r.failedFetches[digest]
	delete(r.failedFetches, digest) // two open requests must not share a key
	if repeats {
		command.Ext = abi.AppendHeader(command.Ext, abi.HeaderRepeats, strconv.Itoa(int(first)))
	}
	err := s.open(command)
	if first = cmp.Or(first, s.request.step); err != nil && first != 0 {
		if r.failedFetches == nil {
			r.failedFetches = map[uint64]uint32{}
		}
		r.failedFetches[digest] = first
	}
	return err
}

func fetchDigest(c *abi.Record) uint64 {
	h := fnv.New64a()
	for _, field := range [...][]byte{c.Aux, {0}, c.Key, {0}, c.Value} {
		_, _ = h.Write(field) // never fails
	}
	return h.Sum64()
}
