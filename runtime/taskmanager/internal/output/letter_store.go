package output

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// LetterStore keeps a task's dead-letter ledgers and stored letters in its keyed state. It belongs
// to the task's goroutine, except for Full and SetJobFull.
type LetterStore struct {
	Restored []checkpoint.LetterCount // of the whole job; set before Open

	scope   *scope.Scope
	backend statestore.Backend
	ledgers []*deadletter.Ledger

	// These summarize the ledgers as of the last Flush.
	users   share.Tally
	atLimit bool

	// Writes wait for Flush, because messages fail while views of the state are in use.
	writes []statestore.Entry
	dirty  []*deadletter.Ledger

	latePeak int64 // see LateStateBytes

	changed           bool // in the open epoch
	taskFull, jobFull atomic.Bool
}

// Open loads the ledgers from the restored state.
func (s *LetterStore) Open(backend statestore.Backend) error {
	if s.backend = backend; s.scope.Plan.Shadow != nil || backend.State(deadletter.State).Keys == 0 {
		return nil
	}
	var entries []statestore.Entry
	first, end := s.scope.Range()
	for group := first; group < end; group++ {
		entries = append(entries, s.entry(functions.KeyGroup(group), deadletter.LedgerKey(functions.KeyGroup(group)), nil))
	}
	for _, c := range s.Restored { // ledgers from a time when the job had more key groups
		if e := s.entry(c.Group, deadletter.LedgerKey(c.Group), nil); e.Group != c.Group && first <= int(e.Group) && int(e.Group) < end {
			entries = append(entries, e)
		}
	}
	if err := backend.Read(s.scope.Held(time.Now().UnixMilli()), entries); err != nil {
		return fmt.Errorf("read the dead-letter ledgers: %w", err)
	}
	for _, e := range entries {
		if !e.Present {
			continue
		}
		l := new(deadletter.Ledger)
		if err := json.Unmarshal(e.Value, l); err != nil {
			return fmt.Errorf("decode the dead-letter ledger of key group %d: %w", e.Group, err)
		}
		if s.ledgers = append(s.ledgers, l); l.Adopt(s.scope.Plan.UID, s.scope.Plan.Job) {
			s.edit(l.Group)
		}
	}
	s.measure()
	return s.Flush()
}

// Usage returns the shares of end users in the stored letters.
func (s *LetterStore) Usage() share.Usage {
	return share.Usage{Kind: share.Letters, Limit: deadletter.MaxStoredBytes, AtLimit: s.atLimit, Users: s.users}
}

func (s *LetterStore) measure() {
	s.atLimit, s.users = deadletter.Full(s.counts()), share.Tally{}
	for _, l := range s.ledgers {
		for user, weight := range l.Users {
			s.users[user] += weight
		}
	}
}

// Full reports whether the task must take no new input because too many letters are stored.
func (s *LetterStore) Full() bool { return s.taskFull.Load() || s.jobFull.Load() }

// SetJobFull sets whether the letters of all tasks together are at the limit, and reports whether
// that has changed.
func (s *LetterStore) SetJobFull(full bool) bool { return s.jobFull.Swap(full) != full }

// entry returns a ledger's entry to read or write. A nil value deletes it.
func (s *LetterStore) entry(group functions.KeyGroup, name string, value []byte) statestore.Entry {
	key := []byte(name)
	return statestore.Entry{Group: deadletter.Home(group, s.scope.Groups), State: deadletter.State, Hash: functions.Hash(key), Key: key, Value: value, Present: value != nil}
}

func (s *LetterStore) read(group functions.KeyGroup, name string) ([]byte, error) {
	entries := []statestore.Entry{s.entry(group, name, nil)}
	if err := s.backend.Read(s.scope.Now, entries); err != nil || !entries[0].Present {
		return nil, err
	}
	return entries[0].Value, nil
}

// edit returns the ledger of a key group, which the next Flush writes.
func (s *LetterStore) edit(group functions.KeyGroup) *deadletter.Ledger {
	i := slices.IndexFunc(s.ledgers, func(l *deadletter.Ledger) bool { return l.Group == group })
	if i < 0 {
		i, s.ledgers = len(s.ledgers), append(s.ledgers, &deadletter.Ledger{LetterCount: checkpoint.LetterCount{Group: group}})
		s.ledgers[i].Adopt(s.scope.Plan.UID, s.scope.Plan.Job)
	}
	if !slices.Contains(s.dirty, s.ledgers[i]) {
		s.dirty = append(s.dirty, s.ledgers[i])
	}
	s.changed = true
	s.scope.Changed()
	return s.ledgers[i]
}

// add counts a new letter, and stores it if that is its place.
func (s *LetterStore) add(ref deadletter.Ref, record *router.EgressRecord) {
	l := s.edit(ref.Group)
	if l.Next++; ref.Place == deadletter.Topic {
		l.Topic++
		return
	}
	l.CountInState(ref.Place, 1, int64(record.Size()))
	for i, part := range slices.Collect(slices.Chunk(router.AppendEgress(nil, record), deadletter.PartBytes)) {
		s.writes = append(s.writes, s.entry(ref.Group, deadletter.PartKey(ref, i), part))
	}
}

// sign adds deadletter.HeaderSignature to a letter.
func (s *LetterStore) sign(record *router.EgressRecord) {
	first, _ := s.scope.Range()
	letter := deadletter.ParseOutput(record)
	signature := s.edit(functions.KeyGroup(first)).Sign(letter.Digest())
	record.Ext = functions.AppendHeader(record.Ext, []byte(deadletter.HeaderSignature), []byte(signature))
}

func (s *LetterStore) counts() (counts []checkpoint.LetterCount) {
	for _, l := range s.ledgers {
		counts = append(counts, l.LetterCount)
	}
	return counts
}

func (s *LetterStore) late() (records, bytes int64) {
	for _, l := range s.ledgers {
		records, bytes = records+l.Late, bytes+l.LateBytes
	}
	return records, bytes
}

// Upper estimates of what a backend counts besides the values of letters.
const (
	entryOverhead = 128     // for each one
	mappedAhead   = 4 << 20 // any write may make it map this much more memory
)

// LateStateBytes estimates the memory that the late records take in the state and in the changes of
// an epoch. The quota excludes it, because they must not stop the job. It does not fall during an
// attempt, since a backend may keep the memory of deleted records.
func (s *LetterStore) LateStateBytes() int64 {
	if records, bytes := s.late(); records > 0 {
		s.latePeak = max(s.latePeak, 2*(bytes+records*entryOverhead)+mappedAhead)
	}
	return s.latePeak
}

// Flush writes the pending changes. It must be called before the state is sealed.
func (s *LetterStore) Flush() error {
	if len(s.dirty) == 0 {
		return nil
	}
	writes := s.writes
	for _, l := range s.dirty {
		value, err := json.Marshal(l)
		if err != nil {
			return err
		}
		writes = append(writes, s.entry(l.Group, deadletter.LedgerKey(l.Group), value))
	}
	s.writes, s.dirty = nil, s.dirty[:0]
	s.taskFull.Store(s.scope.Plan.DeadLetterCluster < 0 && deadletter.PauseInput(s.scope.Plan.Job, s.counts()))
	s.measure()
	if err := s.backend.Write(writes); err != nil {
		return fmt.Errorf("store dead letters: %w", err)
	}
	return nil
}

// Apply closes letters, whose Refs must be distinct, and returns how many were open. It calls
// removed for each stored letter that it removes.
func (s *LetterStore) Apply(c *deadletter.Change, removed func(*deadletter.Letter) error) (closed int64, err error) {
	l := s.edit(c.Group)
	before := l.Topic + l.Stored + l.Late
	for _, ref := range c.Refs {
		if ref.Place.InState() {
			err = s.remove(l, ref, removed)
		} else {
			err = s.mark(l, ref, c.Mark)
		}
		if err != nil {
			return 0, fmt.Errorf("close dead letter %s: %w", ref, err)
		}
	}
	if c.Clear {
		l.Topic, l.Floor, l.Cleared, l.Marked = 0, l.Next, s.scope.Now, true
	}
	return before - l.Topic - l.Stored - l.Late, s.Flush()
}

func (s *LetterStore) mark(l *deadletter.Ledger, ref deadletter.Ref, mark deadletter.Mark) error {
	old, err := s.read(l.Group, ref.String())
	if err != nil || deadletter.Mark(old) == deadletter.Deleted {
		return err
	}
	l.Close(ref, deadletter.Mark(old))
	s.writes = append(s.writes, s.entry(l.Group, ref.String(), []byte(mark)))
	return nil
}

func (s *LetterStore) remove(l *deadletter.Ledger, ref deadletter.Ref, removed func(*deadletter.Letter) error) error {
	var encoded []byte
	for i := 0; len(encoded) == i*deadletter.PartBytes; i++ {
		part, err := s.read(l.Group, deadletter.PartKey(ref, i))
		if err != nil {
			return err
		}
		if part != nil {
			encoded, s.writes = append(encoded, part...), append(s.writes, s.entry(l.Group, deadletter.PartKey(ref, i), nil))
		}
	}
	if encoded == nil {
		return nil
	}
	letter, err := deadletter.Decode(encoded)
	if err != nil {
		return err
	}
	l.Remove(ref.Place, &letter, len(encoded))
	return removed(&letter)
}
