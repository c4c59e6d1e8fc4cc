package kafka

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// formatVersion begins the value of every record of the first partition.
const formatVersion = 1

// Keys are text, so that Kafka tools can show them: a word, a token, and for a part its number.
const (
	fileWord    = "file"
	writeWord   = "write"
	deletedWord = "deleted"
	givenUpWord = "given-up"
	partWord    = "part"
)

// kind is a record's type, stored in its second byte.
type kind byte

const (
	// small: a file, whose content follows.
	small kind = iota + 1
	// large: a file, whose parts are records of another partition.
	large
	// deleted: deletes the file with the target token.
	deleted
	// begun: announces the parts of a file that is being written.
	begun
	// givenUp: aborts the write with the target token, unless it has already committed.
	givenUp
)

// words maps each kind to its key prefix.
var words = map[kind]string{small: fileWord, large: fileWord, deleted: deletedWord, begun: writeWord, givenUp: givenUpWord}

// ours reports whether a key prefix is known. Other producers may have written to the topic.
func ours(word string) bool {
	return word == fileWord || word == deletedWord || word == writeWord || word == givenUpWord
}

// record is one record of the first partition.
type record struct {
	kind  kind
	token string // of the write, or of this record alone
	name  string // of the file

	content []byte // small: aliases the decoded value

	partition int     // large, begun: where the parts are
	size      int64   // large: of the file
	parts     []int64 // large: their offsets
	reserved  int     // begun: upper bound on the number of parts

	since  time.Time // begun, deleted, givenUp: when it was written, by the writer's clock
	target string    // deleted, givenUp: the token of the file
}

func (r *record) isFile() bool { return r.kind == small || r.kind == large }

func (r *record) key() string { return words[r.kind] + "/" + r.token }

func partKey(token string, number int) []byte {
	return []byte(partWord + "/" + token + "/" + strconv.Itoa(number))
}

func (r *record) encode() []byte {
	b := binary.AppendUvarint([]byte{formatVersion, byte(r.kind)}, uint64(len(r.name)))
	b = append(b, r.name...)
	number := func(n int64) { b = binary.AppendUvarint(b, uint64(n)) }
	switch r.kind {
	case small:
		b = append(b, r.content...)
	case large:
		number(int64(r.partition))
		number(r.size)
		before := int64(0)
		for _, offset := range r.parts {
			number(offset - before)
			before = offset
		}
	case begun:
		number(int64(r.partition))
		number(int64(r.reserved))
		number(r.since.Unix())
	case deleted, givenUp:
		number(r.since.Unix())
		b = append(b, r.target...)
	}
	return b
}

var errRecord = fmt.Errorf("%w: not a checkpoint storage record", checkpoint.ErrDamaged)

// decode reverses key and encode, or returns ErrDamaged or ErrNewer. The content aliases value.
func decode(key string, value []byte) (*record, error) {
	word, token, _ := strings.Cut(key, "/")
	if token == "" || len(value) < 2 || value[0] == 0 {
		return nil, errRecord
	}
	if value[0] > formatVersion {
		return nil, fmt.Errorf("record format %d: %w", value[0], checkpoint.ErrNewer)
	}
	r := &record{kind: kind(value[1]), token: token}
	if words[r.kind] != word {
		return nil, errRecord
	}
	n := numbers{rest: value[2:]}
	if length := n.next(int64(len(value))); length <= int64(len(n.rest)) {
		r.name, n.rest = string(n.rest[:length]), n.rest[length:]
	}
	switch r.kind {
	case small:
		r.content, n.rest = n.rest, nil
	case large:
		r.partition, r.size = int(n.next(maxPartitions)), n.next(maxParts*partBytes)
		before := int64(0)
		for range partsOf(r.size) {
			if n.failed { // a corrupt size must not exhaust memory
				break
			}
			before += n.next(maxOffset - before)
			r.parts = append(r.parts, before)
		}
	case begun:
		r.partition, r.reserved = int(n.next(maxPartitions)), int(n.next(maxParts))
		r.since = time.Unix(n.next(maxSeconds), 0)
	case deleted, givenUp:
		r.since = time.Unix(n.next(maxSeconds), 0)
		r.target, n.rest = string(n.rest), nil
	}
	if n.failed || len(n.rest) > 0 || checkpoint.CheckName(r.name) != nil {
		return nil, errRecord
	}
	return r, nil
}

const (
	// maxPartitions is more than a topic has.
	maxPartitions = 1 << 20
	// maxSeconds lasts for thousands of years.
	maxSeconds = 1 << 40
	// maxOffset leaves room for sums.
	maxOffset = 1 << 62
)

func partsOf(size int64) int { return int((size + partBytes - 1) / partBytes) }

// numbers reads unsigned varints.
type numbers struct {
	rest   []byte
	failed bool
}

func (n *numbers) next(most int64) int64 {
	v, size := binary.Uvarint(n.rest)
	if size <= 0 || v > uint64(most) {
		n.failed = true
		return 0
	}
	n.rest = n.rest[size:]
	return int64(v)
}

func (r *record) pair() [2][]byte { return [2][]byte{[]byte(r.key()), r.encode()} }

// removal returns a tombstone.
func removal(key string) [2][]byte { return [2][]byte{[]byte(key), nil} }

// clone returns a copy that does not alias the decoded value.
func (r record) clone() record {
	r.content = slices.Clone(r.content)
	return r
}
