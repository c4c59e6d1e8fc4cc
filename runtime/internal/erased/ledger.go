// Package erased defines the stored list of a job's erased keys. See [Ledger].
package erased

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	sectionName = "erasure-1"   // ends with the format version
	uidSection  = "hashed-with" // only in an inherited ledger, so that older releases refuse it
	hashBytes   = 16
)

// WarningMarkers is the code of the warning that a restore may have lost markers. The ledger has only
// hashes, so they cannot be rebuilt.
const WarningMarkers = "erasure-markers"

// Erasure has keys of one function that were erased together.
type Erasure struct {
	Checkpoint uint64    `json:"checkpoint"` // that committed it
	Time       time.Time `json:"time"`
	Function   string    `json:"function,omitempty"` // empty for all functions
	Hashes     []byte    `json:"hashes"`             // of the keys, concatenated

	Restored  uint64            `json:"restored,omitempty"`  // Manifest.Restored at the time
	Positions []router.Position `json:"positions,omitempty"` // the furthest that the job had read

	// Skip is set if the last restore skips the keys' records before Positions. Skipped is its
	// previous value, which returns if that restore is reverted.
	Skip    bool `json:"skip,omitempty"`
	Skipped bool `json:"skipped,omitempty"`

	// Letters are the keys' dead letters in Kafka. MoreLetters is set if the list may be incomplete.
	Letters     []deadletter.Ref `json:"letters,omitempty"`
	MoreLetters bool             `json:"moreLetters,omitempty"`
}

// Ledger lists erasures, so that restore points, older checkpoints and replayed input do not bring
// the keys back. It is the content of Manifest.Erasures, so it commits with each erasure. A key may
// itself be personal data, so the ledger has only a hash of it and of a UID: that of the job
// that made the first erasure. No erasure ever leaves the ledger, because a savepoint with its keys
// may be anywhere, and may be copied back.
type Ledger struct {
	Erasures []*Erasure // oldest first

	uid       string
	inherited bool // uid is that of another job
	byHash    map[[hashBytes]byte][]*Erasure
}

// Read returns the ledger of a checkpoint.
func Read(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest) (*Ledger, error) {
	l := &Ledger{uid: m.UID}
	if len(m.Erasures) == 0 {
		return l, nil
	}
	files, err := checkpoint.OpenSnapshots(ctx, m.Over(storage), m.Erasures)
	if err == nil {
		err = checkpoint.ReadSections(files, func(*checkpoint.Section) bool { return true }, l.decode)
		err = errors.Join(err, checkpoint.CloseSnapshots(files))
	}
	if err != nil {
		return nil, fmt.Errorf("read the list of erased keys: %w", err)
	}
	return l, nil
}

func (l *Ledger) decode(_ *checkpoint.Snapshot, s checkpoint.Section, body []byte) error {
	if s.Name == uidSection {
		l.uid, l.inherited = string(body), true
		return nil
	}
	if s.Name != sectionName {
		return checkpoint.ErrNewer
	}
	e := new(Erasure)
	if json.Unmarshal(body, e) != nil || len(e.Hashes)%hashBytes != 0 {
		return checkpoint.ErrDamaged
	}
	l.Add(e)
	return nil
}

// Write adds the ledger to a snapshot file.
func (l *Ledger) Write(w *checkpoint.Writer) error {
	if l.inherited {
		if err := w.Section(checkpoint.KindMeta, 0, 0, uidSection, []byte(l.uid)); err != nil {
			return err
		}
	}
	for _, e := range l.Erasures {
		body, err := json.Marshal(e)
		if err == nil {
			err = w.Section(checkpoint.KindMeta, 0, 0, sectionName, body)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// InheritedRestore is Manifest.Restored if the last restore was one of the job that wrote the
// savepoint. Its own ID could equal a later one. IDs are sequences of records, and never get this high.
const InheritedRestore = 1 << 52

// Inherit adapts the ledger of a savepoint to a job that starts from it. It converts the ID of the
// last restore, so that the job continues to skip records, and returns it.
func (l *Ledger) Inherit(restored uint64) uint64 {
	l.inherited = true
	if restored == 0 {
		return 0
	}
	ids := map[uint64]uint64{restored: InheritedRestore} // earlier ones become 0
	for _, e := range l.Erasures {
		e.Restored = ids[e.Restored]
	}
	return InheritedRestore
}

// Add appends an erasure, after adding keys to its hashes.
func (l *Ledger) Add(e *Erasure, keys ...string) {
	for _, key := range keys {
		hash := l.hash([]byte(key))
		e.Hashes = append(e.Hashes, hash[:]...)
	}
	if l.byHash == nil {
		l.byHash = map[[hashBytes]byte][]*Erasure{}
	}
	for b := range slices.Chunk(e.Hashes, hashBytes) {
		hash := [hashBytes]byte(b)
		l.byHash[hash] = append(l.byHash[hash], e)
	}
	l.Erasures = append(l.Erasures, e)
}

// Trim drops the positions and letters of the erasures that no checkpoint from oldest on precedes,
// because only a restore of the whole job needs them. They stay if the job has been restored since,
// which has rewound the input and the marks of dead letters. restored is Manifest.Restored.
func (l *Ledger) Trim(oldest, restored uint64) {
	for _, e := range l.Erasures {
		if e.Checkpoint <= oldest && e.Restored == restored {
			e.Positions, e.Letters = nil, nil
		}
	}
}

func (l *Ledger) hash(key []byte) [hashBytes]byte {
	var room [128]byte
	sum := sha256.Sum256(append(append(append(room[:0], l.uid...), 0), key...))
	return [hashBytes]byte(sum[:])
}

// Only returns a ledger with the selected erasures.
func (l *Ledger) Only(keep func(*Erasure) bool) *Ledger {
	kept := &Ledger{uid: l.uid, inherited: l.inherited}
	for _, e := range l.Erasures {
		if keep(e) {
			kept.Add(e)
		}
	}
	return kept
}

// After returns the erasures that a checkpoint precedes.
func (l *Ledger) After(number uint64) *Ledger {
	return l.Only(func(e *Erasure) bool { return e.Checkpoint > number })
}

// Of returns the erasures of an address, in its stored form or as users write it.
func (l *Ledger) Of(function functions.TypeName, key []byte) (found []*Erasure) {
	function, key = functions.UserAddress(function, key)
	for _, e := range l.byHash[l.hash(key)] {
		if e.Function == "" || e.Function == function.String() {
			found = append(found, e)
		}
	}
	return found
}

// Has reports whether an address was erased.
func (l *Ledger) Has(function functions.TypeName, key []byte) bool { return l.Of(function, key) != nil }
