package workflow

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// maxDoubts limits the keys in a doubts. A full one matches every key.
const maxDoubts = 1000

// HeaderDoubts is the pseudo-header in which the result of a run has its doubts.
const HeaderDoubts = ":doubts"

// anyRequest stands for the requests whose keys the code did not set, and so cannot send again.
const anyRequest = 2

// doubts has the keyHash of requests without a known outcome. Unlike the journal, it outlasts a repair and
// a continue-as-new, and passes between a parent and its children.
type doubts []uint64

// keyHash returns an odd number, or 0 for no key.
func keyHash(key []byte) uint64 {
	if key == nil {
		return 0
	}
	return hash(&abi.Record{Key: key}) | 1
}

func (d doubts) has(key uint64) bool {
	return key != 0 && (len(d) >= maxDoubts || slices.Contains(d, key))
}

func (d *doubts) add(key uint64) {
	if key != 0 && !d.has(key) {
		*d = append(*d, key)
	}
}

func parseDoubts(b []byte) (d doubts) {
	for ; len(b) >= 8; b = b[8:] {
		d = append(d, binary.LittleEndian.Uint64(b))
	}
	return d
}

func (d doubts) encode(b []byte) []byte {
	for _, key := range d {
		b = binary.LittleEndian.AppendUint64(b, key)
	}
	return b
}

func (d *doubts) fields(c *codec) {
	for i := range list(c, (*[]uint64)(d)) {
		c.fixed(&(*d)[i])
	}
}

// doubtOf returns Pending.doubt.
func (r *Run) doubtOf(c *Command) uint64 {
	if c.Kind != abi.RecordRequest || isRead(&c.Record) || !r.Edition.StrictOutcomes() {
		return 0
	}
	return cmp.Or(keyHash(c.ownKey()), anyRequest)
}

// noteOutcome records the result of a step. A success shows that the service has finished with its key.
func (d *doubts) noteOutcome(p *Pending, result *abi.Record) {
	if isUnknown(result) {
		d.add(p.doubt)
	} else if result.Status/100 == 2 && p.doubt != anyRequest && len(*d) < maxDoubts {
		*d = slices.DeleteFunc(*d, func(key uint64) bool { return key == p.doubt })
	}
}

// doubtsForChild includes the requests in flight. It keeps duplicates, so that a truncated list is full.
func (r *Run) doubtsForChild() doubts {
	all := slices.Concat(r.inherited, r.doubts)
	for i := 0; i < len(r.Open) && len(all) < maxDoubts; i++ {
		if key := r.Open[i].doubt; key != 0 && key != anyRequest {
			all = append(all, key)
		}
	}
	return all[:min(len(all), maxDoubts)]
}

// withDoubts returns the result of a run as its parent gets it. A failure may have followed a payment.
func (r *Run) withDoubts(result abi.Record) abi.Record {
	if len(r.doubts) == 0 {
		return result
	}
	result.Ext = abi.AppendHeader(slices.Clip(result.Ext), HeaderDoubts, r.doubts.encode(nil))
	if result.Flags&abi.FlagFailed != 0 {
		result.Ext = markUnknown(result.Ext)
	}
	return result
}
