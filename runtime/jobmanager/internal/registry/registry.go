// Package registry stores job records in the checkpoint storage. Each change is a new file with the
// next sequence number, written by create-if-absent. A crash therefore leaves either the old record
// or the new one, and of two JobManagers that read the same record only one can write the next.
package registry

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// registryPrefix holds the records of all jobs: registry/<job>/<sequence>.
	registryPrefix = "registry/"
	// keptVersions bounds a record: how far a rollback can go.
	keptVersions = 20
	// keptRecords is the number of records kept per job, for manual recovery from corruption.
	keptRecords = 2
	// TombstoneRetention is how long a tombstone is kept. A new job of the same name continues its
	// sequence, so a JobManager that stalled during the deletion cannot delete the new records.
	TombstoneRetention = 24 * time.Hour
	// maxRecordBytes bounds what is read back: keptVersions descriptions of large jobs.
	maxRecordBytes = 64 << 20
)

// Registry reads and writes job records. It is safe for concurrent use.
type Registry struct {
	storage checkpoint.Storage
	writer  string

	mu      sync.Mutex                            // guards inDoubt
	inDoubt map[string]map[[sha256.Size]byte]bool // digests of writes with an unknown outcome, by file name
}

// New returns a Registry in storage.
func New(storage checkpoint.Storage) *Registry {
	return &Registry{storage: storage, writer: fmt.Sprintf("%016x", rand.Uint64())}
}

func recordName(job string, sequence uint64) string {
	return fmt.Sprintf("%s%s/%016d", registryPrefix, job, sequence)
}

// Save writes r as the job's next record, skipping over this process's own writes in doubt. If one
// of those is a tombstone, r becomes one too, because the files may already be gone. It returns
// checkpoint.ErrExists if another JobManager has written or deleted the job.
func (g *Registry) Save(ctx context.Context, r *Record) error {
	next := *r
	next.Writer = g.writer
	next.Format, next.Features = next.format()
	err := error(checkpoint.ErrExists)
	for errors.Is(err, checkpoint.ErrExists) {
		next.Sequence++
		var body []byte
		if body, err = next.Encode(); err != nil {
			return err
		}
		if len(body) > maxRecordBytes {
			return fmt.Errorf("record of job %s has %d bytes; the limit is %d", r.Name, len(body), maxRecordBytes)
		}
		err = g.write(ctx, r, recordName(r.Name, next.Sequence), body)
		if !errors.Is(err, checkpoint.ErrExists) {
			break
		}
		mine, unread := g.own(ctx, recordName(r.Name, next.Sequence))
		if unread != nil {
			err = unread
		}
		if mine == nil {
			break
		}
		// Another leader may be running the job from the record in doubt. A different UID would
		// lose its state.
		if r.fresh && !mine.Deleted {
			next.UID = mine.UID
		} else if !r.fresh && mine.Deleted {
			next.Deleted, next.DeletedAt, next.Releases, next.Redis = true, mine.DeletedAt, mine.Releases, mine.Redis
		}
	}
	if err != nil {
		return fmt.Errorf("save record %d of job %s: %w", next.Sequence, r.Name, err)
	}
	next.fresh = false
	*r = next
	if next.Sequence > keptRecords {
		// A leftover record is harmless.
		_ = g.storage.Delete(ctx, recordName(r.Name, next.Sequence-keptRecords))
	}
	return nil
}

// write creates the file of the record after r, and remembers it if the outcome is unknown.
func (g *Registry) write(ctx context.Context, r *Record, name string, body []byte) error {
	err := smallfile.Write(ctx, g.storage, name, body)
	if errors.Is(err, checkpoint.ErrExists) {
		return err
	}
	if err == nil {
		err = g.checkNewest(ctx, r, name)
	}
	if err != nil && !errors.Is(err, checkpoint.ErrExists) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.inDoubt == nil {
			g.inDoubt = map[string]map[[sha256.Size]byte]bool{}
		}
		if g.inDoubt[name] == nil {
			g.inDoubt[name] = map[[sha256.Size]byte]bool{}
		}
		g.inDoubt[name][sha256.Sum256(body)] = true
		if r.fresh {
			err = fmt.Errorf("%w; the job may have been created anyway, and would then start with the next JobManager: deploy it again", err)
		}
	}
	return err
}

// checkNewest returns an error unless the record just written is the job's newest. A stale
// JobManager also finds a name free if its successors have used and deleted it.
func (g *Registry) checkNewest(ctx context.Context, r *Record, name string) error {
	names, err := g.storage.List(ctx, registryPrefix+r.Name+"/")
	if err != nil {
		return fmt.Errorf("list records of job %s: %w", r.Name, err)
	}
	switch at := slices.Index(names, name); {
	case at < 0:
		return fmt.Errorf("%w: the job was deleted", checkpoint.ErrExists)
	case at < len(names)-1:
		return fmt.Errorf("%w: the job has record %s", checkpoint.ErrExists, names[len(names)-1])
	case r.fresh:
		return nil
	case at > 0:
		before, err := g.read(ctx, names[at-1])
		if err != nil || before.UID == r.UID {
			return err
		}
	}
	// Remove the record, or the next start would revive the deleted job.
	if err := g.storage.Delete(ctx, name); err != nil {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	return fmt.Errorf("%w: the job was deleted", checkpoint.ErrExists)
}

// own returns the record in a file if this process wrote it in doubt, and otherwise nil.
func (g *Registry) own(ctx context.Context, name string) (*Record, error) {
	g.mu.Lock()
	written := len(g.inDoubt[name])
	g.mu.Unlock()
	if written == 0 {
		return nil, nil
	}
	body, err := g.bytes(ctx, name)
	if errors.Is(err, checkpoint.ErrNotExist) { // only successors sweep it
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	mine := g.inDoubt[name][sha256.Sum256(body)]
	g.mu.Unlock()
	if !mine {
		return nil, nil
	}
	return Decode(body)
}

// Vacate prepares a name for a new job. It finishes removing a deleted job, and returns the
// sequence after which the new records start. It returns checkpoint.ErrExists if the job exists.
func (g *Registry) Vacate(ctx context.Context, job string) (above uint64, err error) {
	r, err := g.Newest(ctx, job)
	switch {
	case err != nil || r == nil:
		return 0, err
	case r.Deleted:
		return r.Sequence, errors.Join(g.Remove(ctx, r.Tombstone()), g.retire(ctx, r.Tombstone()))
	}
	mine, err := g.own(ctx, recordName(job, r.Sequence))
	if err == nil && mine == nil {
		err = fmt.Errorf("record %d of job %s: %w", r.Sequence, job, checkpoint.ErrExists)
	}
	return r.Sequence - 1, err // Save recognizes our record and skips it
}

// concurrentLoads is how many records a new leader reads at a time.
const concurrentLoads = 64

// Load returns the newest record of every job.
func (g *Registry) Load(ctx context.Context) ([]*Record, error) {
	names, err := g.storage.List(ctx, registryPrefix)
	if err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	newest := map[string]uint64{}
	for _, name := range names {
		job, sequence, ok := strings.Cut(strings.TrimPrefix(name, registryPrefix), "/")
		n, err := strconv.ParseUint(sequence, 10, 64)
		if !ok || err != nil {
			return nil, fmt.Errorf("file %s is not a job record: %w", name, checkpoint.ErrDamaged)
		}
		newest[job] = max(newest[job], n)
	}
	records := make([]*Record, len(newest))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(concurrentLoads)
	for i, job := range slices.Sorted(maps.Keys(newest)) {
		reads.Go(func() (err error) {
			records[i], err = g.read(ctx, recordName(job, newest[job]))
			if errors.Is(err, checkpoint.ErrNotExist) { // swept, or removed, since it was listed
				records[i], err = g.Newest(ctx, job)
			}
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(records, func(r *Record) bool { return r == nil }), nil
}

// Refresh is Newest, bypassing any cache in the storage.
func (g *Registry) Refresh(ctx context.Context, job string) (*Record, error) {
	if err := g.storage.Refresh(ctx, registryPrefix+job); err != nil {
		return nil, fmt.Errorf("refresh records of job %s: %w", job, err)
	}
	return g.Newest(ctx, job)
}

// Newest returns the newest record of a job, or nil.
func (g *Registry) Newest(ctx context.Context, job string) (*Record, error) {
	names, err := g.storage.List(ctx, registryPrefix+job+"/")
	if err != nil {
		return nil, fmt.Errorf("list records of job %s: %w", job, err)
	}
	if len(names) == 0 {
		return nil, nil
	}
	return g.read(ctx, names[len(names)-1])
}

// bytes reads a record's file.
func (g *Registry) bytes(ctx context.Context, name string) ([]byte, error) {
	return smallfile.Read(ctx, g.storage, name, maxRecordBytes)
}

func (g *Registry) read(ctx context.Context, name string) (*Record, error) {
	body, err := g.bytes(ctx, name)
	if err != nil {
		return nil, err
	}
	r, err := Decode(body)
	if err != nil {
		return nil, fmt.Errorf("job record %s: %w: restore it, or move it away to use the previous record (docs/reference/diagnostics.md#corrupt-checkpoint)", name, err)
	}
	r.inferCompatibility()
	return r, nil
}

// Tombstone is what Remove needs of a deleted job's record, which is too large to keep for a day.
type Tombstone struct {
	Name, UID        string
	DeletedAt        time.Time
	Unconfirmed      bool // the state in external backends is not this job's
	Redis            *RedisMarks
	file, kafkaOwner string
}

// Tombstone summarizes the record of a deleted job.
func (r *Record) Tombstone() Tombstone {
	return Tombstone{r.Name, r.UID, r.DeletedAt, r.Unconfirmed != nil, r.Redis, recordName(r.Name, r.Sequence), r.kafkaOwner()}
}

// Remove deletes the files of the job with tombstone r, and the tombstone once it has expired.
// Later records belong to a new job of the same name.
func (g *Registry) Remove(ctx context.Context, r Tombstone) error {
	tombstone := r.file
	for _, prefix := range []string{FilesPrefix(r.UID), eventlog.Prefix(r.UID), registryPrefix + r.Name + "/"} {
		names, err := g.storage.List(ctx, prefix)
		if err != nil {
			return fmt.Errorf("list files of job %s: %w", r.Name, err)
		}
		for _, name := range names {
			if strings.HasPrefix(name, registryPrefix) && name >= tombstone {
				continue
			}
			if err := g.storage.Delete(ctx, name); err != nil {
				return fmt.Errorf("delete %s: %w", name, err)
			}
		}
	}
	checkpoint.Prune(g.storage, FilesPrefix(r.UID))
	checkpoint.Prune(g.storage, eventlog.Prefix(r.UID))
	expired := time.Since(r.DeletedAt) >= TombstoneRetention
	if !expired && !qualified.Is(r.Name) { // KafkaOwner reads only the tombstones of plain IDs
		return nil
	}
	if err := g.retire(ctx, r); err != nil || !expired {
		return err
	}
	if err := g.storage.Delete(ctx, tombstone); err != nil {
		return fmt.Errorf("delete %s: %w", tombstone, err)
	}
	checkpoint.Prune(g.storage, registryPrefix+r.Name)
	return nil
}

// FilesPrefix returns the storage prefix of a job's manifests and snapshot files.
func FilesPrefix(uid string) string { return "jobs/" + uid + "/" }
