// Package deadletter defines how tasks record dead letters, and how the JobManager reads them.
//
// A letter is a record with Weir's headers, in a Kafka topic or in keyed state. Either way, the
// Ledger of one key group numbers and counts it. All of this is ordinary state, so it commits with
// the epoch that consumed the message, and follows its key group through rescaling and savepoints.
//
// A redrive has two idempotent steps. The JobManager sends the message as a request with an
// idempotency key, and then closes the letter with a Change. If it fails between them, the next
// redrive gets the stored response and only closes the letter.
package deadletter

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// A job without Kafka applies backpressure while it stores this many letters or bytes, plus the
// reserve of package share.
const (
	MaxStored      = 10_000
	MaxStoredBytes = 64 << 20
)

// A job keeps this many late records or bytes, divided equally among its tasks. It drops further ones.
const (
	MaxLate      = 10_000
	MaxLateBytes = 32 << 20
)

// Place says where a letter is.
type Place string

const (
	Stored    Place = "stored"    // in keyed state
	Topic     Place = "topic"     // in Kafka
	Uncounted Place = "uncounted" // in Kafka, but diverted or written by an earlier release
	KeptLate  Place = "late"      // in keyed state: a message that has not failed, but was late for its window
)

// InState reports whether the letters of this place are in keyed state.
func (p Place) InState() bool { return p == Stored || p == KeptLate }

// Ref identifies a failed message within its job. The letter of a failed redrive has the same Ref.
type Ref struct {
	Place  Place              `json:"place"`
	Group  functions.KeyGroup `json:"group"`
	Number uint64             `json:"number"` // a hash if the letter is Uncounted
}

func (r Ref) String() string { return fmt.Sprintf("%s-%d-%d", r.Place, r.Group, r.Number) }

// ParseRef reverses Ref.String.
func ParseRef(text string) (Ref, bool) {
	for _, place := range []Place{Stored, Topic, Uncounted, KeptLate} {
		r := Ref{Place: place}
		if _, err := fmt.Sscanf(text, string(place)+"-%d-%d", &r.Group, &r.Number); err == nil && r.String() == text {
			return r, true
		}
	}
	return Ref{}, false
}

// Mark says why a letter is closed. A stored letter is removed instead of marked.
type Mark string

const (
	Redriven Mark = "redriven"
	Deleted  Mark = "deleted"
)

// Change closes letters of one key group.
type Change struct {
	Group functions.KeyGroup `json:"group"`
	Mark  Mark               `json:"mark"`
	Refs  []Ref              `json:"refs,omitempty"`
	Clear bool               `json:"clear,omitempty"` // also delete all of the group's letters in topics

	Outputs []Output `json:"outputs,omitempty"` // to redrive
}

// Ledger numbers and counts the letters of one key group.
type Ledger struct {
	checkpoint.LetterCount
	Next    uint64 `json:"next"`              // number of the next letter
	Floor   uint64 `json:"floor,omitempty"`   // Topic letters with lower numbers are deleted
	Cleared int64  `json:"cleared,omitempty"` // Uncounted letters up to this Unix millisecond are deleted

	UID   string `json:"uid"`
	Owner string `json:"owner"` // namespace/name of the job
	// Inherited has Next as of the savepoint, for the UID of each job that this one continues.
	Inherited map[string]uint64 `json:"inherited,omitempty"`
	// Abandoned has the ranges [from, to) of the numbers that were used in histories that a restore undid.
	Abandoned [][2]uint64 `json:"abandoned,omitempty"`
	// SigningKey is the secret for HeaderSignature.
	SigningKey string `json:"signingKey,omitempty"`
	// Users has the weight of the Stored letters that each end user caused.
	Users share.Tally `json:"users,omitempty"`
}

// CountInState adds to the number and size of the letters in a place that is InState.
func (l *Ledger) CountInState(place Place, letters, bytes int64) {
	if place == KeptLate {
		l.Late, l.LateBytes = l.Late+letters, l.LateBytes+bytes
	} else {
		l.Stored, l.Bytes = l.Stored+letters, l.Bytes+bytes
	}
}

// Weight returns what a stored letter of a size adds to Ledger.Users.
func Weight(size int) int64 { return share.Weight(size, MaxStored, MaxStoredBytes) }

// Remove stops counting a letter in state, which has size bytes when encoded.
func (l *Ledger) Remove(place Place, letter *Letter, size int) {
	l.CountInState(place, -1, -int64(size))
	if user, err := strconv.ParseUint(letter.Fields[HeaderUser], 16, 64); err == nil {
		l.Users.Add(functions.User(user), -Weight(size))
	}
}

// Close notes that a letter in a topic gets a mark. old is its previous mark, if any.
func (l *Ledger) Close(ref Ref, old Mark) {
	if old == "" && ref.Place == Topic && ref.Number >= l.Floor && ref.Number < l.Next && l.Topic > 0 {
		l.Topic--
	}
	l.Marked = true
}

// Adopt assigns the ledger to a job, and reports whether it belonged to another. A job that starts
// from a savepoint inherits the letters in topics only if it has the same name and namespace.
func (l *Ledger) Adopt(uid string, job *functions.Job) bool {
	owner := job.Namespace + "/" + job.Name
	switch {
	case l.UID == uid && l.Owner != "":
		return false
	case l.Owner == owner:
		if l.Inherited == nil {
			l.Inherited = map[string]uint64{}
		}
		l.Inherited[l.UID], l.Marked = l.Next, true
	default:
		l.Topic, l.Floor, l.Inherited = 0, l.Next, nil
	}
	l.UID, l.Owner = uid, owner
	return true
}

// ContinueAfter makes a restored ledger, which may be the zero value, skip the numbers that a later
// state of it has used. It reports whether there are any.
func (l *Ledger) ContinueAfter(later *Ledger) bool {
	if later.Next <= l.Next {
		return false
	}
	if l.UID == "" {
		l.Group, l.UID, l.Owner = later.Group, later.UID, later.Owner
	}
	l.Abandoned = append(l.Abandoned, [2]uint64{l.Next, later.Next})
	l.Next, l.Marked = later.Next, true
	return true
}

// Hides reports whether a Topic letter was cleared, or undone by a restore. The job reads the input
// of an undone letter again, so a redrive would apply it twice.
func (l *Ledger) Hides(number uint64) bool {
	return number < l.Floor || slices.ContainsFunc(l.Abandoned, func(r [2]uint64) bool { return r[0] <= number && number < r[1] })
}

// Merge returns counts with the key groups in updates replaced. It changes neither argument.
func Merge(counts, updates []checkpoint.LetterCount) []checkpoint.LetterCount {
	all := slices.Concat(updates, counts)
	slices.SortStableFunc(all, func(a, b checkpoint.LetterCount) int { return cmp.Compare(a.Group, b.Group) })
	return slices.CompactFunc(all, func(a, b checkpoint.LetterCount) bool { return a.Group == b.Group })
}

// Sum adds up the counts of key groups.
func Sum(counts []checkpoint.LetterCount) (sum checkpoint.LetterCount) {
	for _, c := range counts {
		sum.Topic, sum.Stored, sum.Bytes = sum.Topic+c.Topic, sum.Stored+c.Stored, sum.Bytes+c.Bytes
		sum.Late, sum.LateBytes = sum.Late+c.Late, sum.LateBytes+c.LateBytes
	}
	return sum
}

// Full reports whether the stored letters have reached a limit.
func Full(counts []checkpoint.LetterCount) bool {
	sum := Sum(counts)
	return sum.Stored >= MaxStored || sum.Bytes >= MaxStoredBytes
}

// PauseInput reports whether the stored letters have used up a limit and the job's reserve.
func PauseInput(job *functions.Job, counts []checkpoint.LetterCount) bool {
	sum := Sum(counts)
	return sum.Stored >= share.Capacity(job, MaxStored) || sum.Bytes >= share.Capacity(job, MaxStoredBytes)
}
