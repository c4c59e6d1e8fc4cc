package access

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	changeDirectory = "access/changes"
	fileWord        = "weir-access"
	fileFormat      = 1
	maxChangeBytes  = 64 << 10
	// maxConflicts limits the retries of a change while another process is writing.
	maxConflicts = 8
	// refreshInterval bounds how long a process other than the leader accepts a revoked token.
	refreshInterval = 10 * time.Second
	// maxStaleness replaces that bound while the storage is unavailable.
	maxStaleness = 5 * time.Minute
	// missInterval and missTimeout limit the storage requests that unknown tokens cause.
	missInterval = 100 * time.Millisecond
	missTimeout  = 2 * time.Second
)

// change is one file of the log. It sets the policy of Namespace, or else adds or revokes a token.
type change struct {
	Hash      []byte `json:"hash,omitempty"`
	Token     Token  `json:"token,omitzero"`
	Revoked   bool   `json:"revoked,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Policy    Policy `json:"policy,omitempty"`
	Revision  string `json:"revision,omitempty"` // if empty, the namespace keeps its revision
}

// snapshot is the immutable result of the first next changes.
type snapshot struct {
	tokens    map[digest]tokenEntry
	policies  map[string]Policy
	revisions map[string]string // by namespace
	next      int
}

// Store keeps hashed tokens and namespace policies in checkpoint storage, as a log of numbered
// files. Creating the next file is a compare-and-swap, so a deposed leader cannot undo a revocation.
// A revocation is a new file because a power loss can undo a deletion. Lookups take no lock.
type Store struct {
	storage  checkpoint.Storage
	current  atomic.Pointer[snapshot]
	updating *semaphore.Weighted // held while current is replaced
	stale    atomic.Bool
	onMiss   *refresher // lets a new token work here before the next periodic refresh
}

// OpenStore reads the stored tokens and policies.
func OpenStore(ctx context.Context, storage checkpoint.Storage) (*Store, error) {
	s := &Store{storage: storage, updating: semaphore.NewWeighted(1)}
	s.onMiss = newRefresher(missInterval, missTimeout, s.Refresh)
	s.current.Store(&snapshot{tokens: map[digest]tokenEntry{}, policies: map[string]Policy{}, revisions: map[string]string{}})
	if err := s.Refresh(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// Audit returns the audit log in the same storage.
func (s *Store) Audit() Audit { return Audit{s.storage} }

// Run follows the changes of other processes until ctx is done.
func (s *Store) Run(ctx context.Context, log *slog.Logger) {
	for fresh := time.Now(); ; {
		if !backoff.Sleep(ctx, refreshInterval) {
			return
		}
		limited, cancel := context.WithTimeout(ctx, refreshInterval)
		if err := s.Refresh(limited); err == nil {
			fresh = time.Now()
		} else if ctx.Err() == nil {
			log.Warn("cannot refresh tokens and policies; retrying", "err", err)
		}
		cancel()
		s.stale.Store(time.Since(fresh) >= maxStaleness)
	}
}

// Refresh applies the changes that other processes have made.
func (s *Store) Refresh(ctx context.Context) error {
	if err := s.updating.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.updating.Release(1)
	return s.catchUp(ctx)
}

func (s *Store) update(ctx context.Context, decide func(*snapshot) (change, error)) error {
	if err := s.updating.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.updating.Release(1)
	for range maxConflicts {
		if err := s.catchUp(ctx); err != nil {
			return err
		}
		// An earlier write may have ended in doubt; it must be durable before it decides anything.
		if err := s.storage.Sync(ctx, changeDirectory); err != nil {
			return fmt.Errorf("sync %s: %w", changeDirectory, err)
		}
		current := s.current.Load()
		c, err := decide(current)
		if err != nil {
			return err
		}
		if err = writeJSON(ctx, s.storage, changeFile(current.next), c); err == nil {
			s.apply([]change{c})
		}
		if !errors.Is(err, checkpoint.ErrExists) {
			return err
		}
	}
	return errors.New("another process is changing tokens or policies; try again")
}

// catchUp fails on a missing or damaged file, because skipping it could lose a revocation.
func (s *Store) catchUp(ctx context.Context) error {
	names, err := listFresh(ctx, s.storage, changeDirectory)
	if err != nil {
		return err
	}
	var changes []change
	for n := s.current.Load().next; n < len(names); n++ {
		var c change
		err := readJSON(ctx, s.storage, changeFile(n), &c)
		if err == nil && c.Namespace == "" && len(c.Hash) != sha256.Size {
			err = checkpoint.ErrDamaged
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", changeFile(n), err)
		}
		changes = append(changes, c)
	}
	if len(changes) > 0 {
		s.apply(changes)
	}
	return nil
}

func (s *Store) apply(changes []change) {
	old := s.current.Load()
	next := &snapshot{maps.Clone(old.tokens), maps.Clone(old.policies), maps.Clone(old.revisions), old.next + len(changes)}
	for _, c := range changes {
		switch {
		case c.Namespace != "":
			next.policies[c.Namespace] = c.Policy
			next.revisions[c.Namespace] = cmp.Or(c.Revision, next.revisions[c.Namespace])
		case c.Revoked:
			delete(next.tokens, digest(c.Hash))
		default:
			next.tokens[digest(c.Hash)] = tokenEntry{c.Token, Principal{"token:" + c.Token.id(), []Grant{c.Token.Grant}}}
		}
	}
	s.current.Store(next)
}

func changeFile(n int) string { return fmt.Sprintf("%s/%020d", changeDirectory, n) }

// listFresh lists a directory, including the files that other processes have just created.
func listFresh(ctx context.Context, storage checkpoint.Storage, directory string) (names []string, err error) {
	if err = storage.Refresh(ctx, directory); err == nil {
		names, err = storage.List(ctx, directory+"/")
	}
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", directory, err)
	}
	return names, nil
}

func writeJSON(ctx context.Context, storage checkpoint.Storage, name string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if data = checkpoint.SealText(fileWord, fileFormat, append(data, '\n')); len(data) > maxChangeBytes {
		return fmt.Errorf("%w: the entry exceeds %d bytes", ErrInvalid, maxChangeBytes)
	}
	err = storage.Create(ctx, name, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

func readJSON(ctx context.Context, storage checkpoint.Storage, name string, into any) error {
	file, err := storage.Open(ctx, name)
	if err != nil {
		return err
	}
	defer file.Close()
	data, err := io.ReadAll(io.NewSectionReader(file, 0, min(file.Size(), maxChangeBytes)))
	if err != nil {
		return err
	}
	if data, _, err = checkpoint.OpenText(fileWord, fileFormat, data); err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}
