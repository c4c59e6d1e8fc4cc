package workflow

import (
	"bytes"
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

// Services has the settings of a job's services that affect a replay.
type Services interface {
	// ReplayIgnoresBody takes the Name and Key of a request.
	ReplayIgnoresBody(service, path string) bool
}

const idempotencyHeader = "idempotency-key"

// Pseudo-headers that only the journal has.
const (
	headerPathHash = ":path"    // the hash of a path that is too long to keep
	headerOthers   = ":headers" // see otherHeaders; only code with a Config.Code records it
	headerOwnKey   = ":key"     // the Idempotency-Key that a request has sent in place of Run.RequestKey
)

func isFetch(c *abi.Record) bool { return c.Kind == abi.RecordRequest && len(c.Name) == 0 }

func (c *Command) ownKey() []byte { return abi.PseudoHeader(c.Ext, headerOwnKey) }

// requestNotes returns the extensions that the journal keeps for a request.
func requestNotes(c *abi.Record) (notes []byte) {
	for tag, v, rest, ok := abi.NextExt(c.Ext); ok; tag, v, rest, ok = abi.NextExt(rest) {
		switch name, value, _ := abi.SplitHeader(v); {
		case tag != abi.TagHeader:
		case string(name) == abi.HeaderRepeats, string(name) == abi.HeaderStream:
			notes = abi.AppendHeader(notes, name, value)
		case len(value) > 0 && bytes.EqualFold(name, []byte(idempotencyHeader)):
			notes = abi.AppendHeader(notes, headerOwnKey, prefix(value, keyPreviewBytes))
		}
	}
	if len(c.Key) >= keyPreviewBytes {
		notes = abi.AppendHeader(notes, headerPathHash, pathHash(c))
	}
	return notes
}

// otherHeaders returns a hash of the headers of a fetch that neither Command.Hash nor requestNotes cover,
// or nil if there are none.
func otherHeaders(c *abi.Record) []byte {
	var sum uint64 // their order means nothing
	for tag, v, rest, ok := abi.NextExt(c.Ext); ok && isFetch(c); tag, v, rest, ok = abi.NextExt(rest) {
		if name, value, _ := abi.SplitHeader(v); tag == abi.TagHeader && !bytes.HasPrefix(name, []byte(":")) && !bytes.EqualFold(name, []byte(idempotencyHeader)) {
			sum += hash(&abi.Record{Name: name, Value: value})
		}
	}
	if sum == 0 {
		return nil
	}
	return strconv.AppendUint(nil, sum, 36)
}

func pathHash(c *abi.Record) string { return strconv.FormatUint(hash(&abi.Record{Key: c.Key}), 36) }

// sameEndpoint reports whether two commands are requests that differ at most in their bodies and HTTP
// headers. Earlier releases recorded only the start of a long path.
func (c *Command) sameEndpoint(r *abi.Record) bool {
	path := abi.PseudoHeader(c.Ext, headerPathHash)
	return c.Kind == abi.RecordRequest && c.sameHeader(r) && bytes.Equal(c.Name, r.Name) && bytes.Equal(c.Aux, r.Aux) &&
		bytes.Equal(c.Key, prefix(r.Key, keyPreviewBytes)) && (path == nil || string(path) == pathHash(r)) &&
		bytes.Equal(abi.PseudoHeader(c.Ext, abi.HeaderStream), abi.PseudoHeader(r.Ext, abi.HeaderStream))
}
