package jobmanager

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// registryPrefix holds the records of all jobs: registry/<job>/<sequence>.
	registryPrefix = "registry/"
	// keptVersions bounds a record: how far a rollback can go.
	keptVersions = 20
	// keptRecords of a job are left behind the newest, for who looks into a damaged directory.
	keptRecords = 2
	// keptTombstone is how long the last record of a job stays after its deletion: sequences of a job of that name go on above it, so
	// that a JobManager that was left behind in the middle of the deletion takes no record of the new job for one of the old.
	// None is left behind for so long.
	keptTombstone = 24 * time.Hour
	// maxRecordBytes bounds what is read back: keptVersions descriptions of large jobs.
	maxRecordBytes = 64 << 20
)

// record is everything the JobManager remembers of a job but its manifests. Every change is a new file under the next
// sequence number, by create-if-absent, so that a crash leaves the old record or the new one.
type record struct {
	Format    int               `json:"format"`
	Sequence  uint64            `json:"sequence"`
	UID       string            `json:"uid"`
	Name      string            `json:"name"`
	Desired   lifecycle.Desired `json:"desired"`
	Current   int               `json:"current"` // version
	Versions  []deployedVersion `json:"versions"`
	CreatedAt time.Time         `json:"createdAt"`
	From      *origin           `json:"from,omitempty"`    // of a job that was started from a savepoint
	Deleted   bool              `json:"deleted,omitempty"` // a tombstone: its files are being removed, or are
	DeletedAt time.Time         `json:"deletedAt,omitzero"`
	Refused   *wire.Refused     `json:"refused,omitempty"`   // the record that suspended the job
	Diverting []wire.Refused    `json:"diverting,omitempty"` // records that the next attempt sends to the dead-letter topic
	Discard   bool              `json:"discard,omitempty"`   // what the canceled job owes is dropped
	Discarded []Event           `json:"discarded,omitempty"` // what was dropped so far

	fresh bool // of a job that is being made: nothing of it is written yet
}

type deployedVersion struct {
	wire.Version
	CreatedAt time.Time `json:"createdAt"`
	TakenBack bool      `json:"takenBack,omitempty"` // it could not run, and nobody rolls back to it
}

const (
	recordFormat = 1
	recordWord   = "weir-job" // of checkpoint.SealText
)

// encode is the bytes of a record's file: JSON in one line, and one that says format, length and CRC32C.
func (r *record) encode() ([]byte, error) {
	text, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode record of job %s: %w", r.Name, err)
	}
	return checkpoint.SealText(recordWord, recordFormat, append(text, '\n')), nil
}

// decodeRecord reads what encode writes: checkpoint.ErrDamaged for anything else, checkpoint.ErrNewer for a later format.
func decodeRecord(b []byte) (*record, error) {
	text, _, err := checkpoint.OpenText(recordWord, recordFormat, b)
	if err != nil {
		return nil, err
	}
	r := &record{}
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("%w: %w", checkpoint.ErrDamaged, err)
	}
	return r, nil
}

// version finds a version by number.
func (r *record) version(number int) *deployedVersion {
	for i := range r.Versions {
		if r.Versions[i].Number == number {
			return &r.Versions[i]
		}
	}
	return nil
}

// latest is the highest version number given out.
func (r *record) latest() int {
	number := 0
	for i := range r.Versions {
		number = max(number, r.Versions[i].Number)
	}
	return number
}

// add puts a version behind the others. When there are too many the oldest goes: of those that were taken back, if there are any, and
// never the current one, which runs again when the next one cannot.
func (r *record) add(next *deployedVersion) {
	versions := slices.Clone(r.Versions)
	for len(versions) >= keptVersions {
		at := slices.IndexFunc(versions, func(v deployedVersion) bool { return v.TakenBack && v.Number != r.Current })
		if at < 0 {
			at = slices.IndexFunc(versions, func(v deployedVersion) bool { return v.Number != r.Current })
		}
		versions = slices.Delete(versions, at, at+1)
	}
	r.Versions = append(versions, *next)
}

// activate makes a new version, or the target of a rollback, the current one.
func (r *record) activate(next *deployedVersion) {
	if r.version(next.Number) == nil {
		r.add(next)
	} else {
		r.Versions = slices.Clone(r.Versions)
		r.version(next.Number).Dictionary, r.Versions[len(r.Versions)-1].Dictionary = next.Dictionary, next.Dictionary
		r.version(next.Number).Offsets = next.Offsets
	}
	r.Current, r.Desired, r.Refused, r.Discard = next.Number, lifecycle.WantRunning, nil, false
}

// revert undoes the activation of a version that could not run; before is the earlier record. The
// state names that the version introduced are freed, but no version number or state ID is reused.
func (r *record) revert(before *record) {
	failed := *r.version(r.Current)
	names := failed.Dictionary.Without(&before.version(before.Current).Dictionary)
	// Restore the versions that activate evicted, unless they had been reverted themselves.
	r.Versions = slices.DeleteFunc(slices.Clone(before.Versions), func(v deployedVersion) bool {
		return v.TakenBack && r.version(v.Number) == nil
	})
	if r.version(failed.Number) == nil { // otherwise it was a rollback, which may be tried again
		failed.TakenBack = true
		r.Versions = append(r.Versions, failed)
	}
	r.Versions[len(r.Versions)-1].Dictionary = names
	r.Current, r.Desired, r.Discard = before.Current, before.Desired, before.Discard
}

// complete looks for the current version. Where a record lacks it the latest one takes its place, so that the job can be looked at and
// deployed, and the error says so: whether that version is to run is for a person to decide.
func (r *record) complete() error {
	lacks := r.Current
	if r.version(lacks) != nil {
		return nil
	}
	r.Current = r.latest()
	return fmt.Errorf("record %d of job %s is %w: it lacks version %d, the current one; deploy that again, or run version %d with weir restart %s",
		r.Sequence, r.Name, checkpoint.ErrDamaged, lacks, r.Current, r.Name)
}

// reinstate lets the current version run also when it was taken back, as a record that lacked its own may have no other: what only that version declares
// has lost its numbers, and gets others.
func (r *record) reinstate() {
	if !r.version(r.Current).TakenBack {
		return
	}
	r.Versions = slices.Clone(r.Versions)
	v, last := r.version(r.Current), &r.Versions[len(r.Versions)-1]
	last.Dictionary = last.Dictionary.Extend(&v.Job)
	v.TakenBack, v.Dictionary = false, last.Dictionary
}

// registry keeps records in the checkpoint storage.
type registry struct {
	storage checkpoint.Storage

	mu      sync.Mutex                            // guards unclear; a leaf
	unclear map[string]map[[sha256.Size]byte]bool // what this process wrote in doubt, by file name
}

func recordName(job string, sequence uint64) string {
	return fmt.Sprintf("%s%s/%016d", registryPrefix, job, sequence)
}

// save writes r as the next record of its job, above records of this process that were written in doubt. Above a tombstone it
// becomes one: whoever has read that is removing the job's files.
// checkpoint.ErrExists says that another JobManager was faster, or has deleted the job.
func (g *registry) save(ctx context.Context, r *record) error {
	next := *r
	next.Format = recordFormat
	err := error(checkpoint.ErrExists)
	for errors.Is(err, checkpoint.ErrExists) {
		next.Sequence++
		var body []byte
		if body, err = next.encode(); err != nil {
			return err
		}
		if len(body) > maxRecordBytes {
			return fmt.Errorf("record of job %s: %d bytes, and more than %d are not read", r.Name, len(body), maxRecordBytes)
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
		// Whoever has read the unclear record runs its job. This one has to be the same, or it would take its state away.
		if r.fresh && !mine.Deleted {
			next.UID = mine.UID
		} else if !r.fresh && mine.Deleted {
			next.Deleted, next.DeletedAt = true, mine.DeletedAt
		}
	}
	if err != nil {
		return fmt.Errorf("save record %d of job %s: %w", next.Sequence, r.Name, err)
	}
	next.fresh = false
	*r = next
	if next.Sequence > keptRecords {
		// A record that stays is only ever skipped over.
		_ = g.storage.Delete(ctx, recordName(r.Name, next.Sequence-keptRecords))
	}
	return nil
}

// write creates the file of the record after r, and remembers it when it is unclear whether it is there.
func (g *registry) write(ctx context.Context, r *record, name string, body []byte) error {
	err := g.storage.Create(ctx, name, func(w io.Writer) error {
		_, err := w.Write(body)
		return err
	})
	if errors.Is(err, checkpoint.ErrExists) {
		return err
	}
	if err == nil {
		err = g.follows(ctx, r, name)
	}
	if err != nil && !errors.Is(err, checkpoint.ErrExists) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.unclear == nil {
			g.unclear = map[string]map[[sha256.Size]byte]bool{}
		}
		if g.unclear[name] == nil {
			g.unclear[name] = map[[sha256.Size]byte]bool{}
		}
		g.unclear[name][sha256.Sum256(body)] = true
		if r.fresh {
			err = fmt.Errorf("%w; the job may be there all the same, and begin with the next start of the JobManager: deploy it again", err)
		}
	}
	return err
}

// follows says whether a record that was just written behind r is the newest of its job. The name was free for a JobManager
// that was left behind also when its successors have used it and gone on, or have deleted the job.
func (g *registry) follows(ctx context.Context, r *record, name string) error {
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
	// Of a job that was deleted nothing may stay, or the next start would run it again.
	if err := g.storage.Delete(ctx, name); err != nil {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	return fmt.Errorf("%w: the job was deleted", checkpoint.ErrExists)
}

// own is the record in a file that this process wrote in doubt, nil in any other.
func (g *registry) own(ctx context.Context, name string) (*record, error) {
	g.mu.Lock()
	written := len(g.unclear[name])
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
	mine := g.unclear[name][sha256.Sum256(body)]
	g.mu.Unlock()
	if !mine {
		return nil, nil
	}
	return decodeRecord(body)
}

// vacate makes way for a job of a name that this JobManager has none of: it ends the removal of one that was deleted, and returns the
// sequence above which the new one's records go. checkpoint.ErrExists says that somebody else has made one.
func (g *registry) vacate(ctx context.Context, job string) (above uint64, err error) {
	r, err := g.newest(ctx, job)
	switch {
	case err != nil || r == nil:
		return 0, err
	case r.Deleted:
		if planted.Is(planted.NewJobsRecordDeleted) {
			return 0, g.remove(ctx, r)
		}
		return r.Sequence, g.remove(ctx, r)
	}
	mine, err := g.own(ctx, recordName(job, r.Sequence))
	if err == nil && mine == nil {
		err = fmt.Errorf("record %d of job %s: %w", r.Sequence, job, checkpoint.ErrExists)
	}
	return r.Sequence - 1, err // save finds that it is ours, and goes above
}

// load returns the newest record of every job.
func (g *registry) load(ctx context.Context) ([]*record, error) {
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
	var records []*record
	for job, sequence := range newest {
		r, err := g.read(ctx, recordName(job, sequence))
		if errors.Is(err, checkpoint.ErrNotExist) { // swept, or removed, since it was listed
			r, err = g.newest(ctx, job)
		}
		if err != nil {
			return nil, err
		}
		if r == nil {
			continue
		}
		records = append(records, r)
	}
	return records, nil
}

// fresh is newest, also of what other processes have just written.
func (g *registry) fresh(ctx context.Context, job string) (*record, error) {
	if err := g.storage.Refresh(ctx, registryPrefix+job); err != nil {
		return nil, fmt.Errorf("look for records of job %s: %w", job, err)
	}
	return g.newest(ctx, job)
}

// newest reads the newest record of a job, nil when there is none.
func (g *registry) newest(ctx context.Context, job string) (*record, error) {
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
func (g *registry) bytes(ctx context.Context, name string) ([]byte, error) {
	return smallfile.Read(ctx, g.storage, name, maxRecordBytes)
}

func (g *registry) read(ctx context.Context, name string) (*record, error) {
	body, err := g.bytes(ctx, name)
	if err != nil {
		return nil, err
	}
	r, err := decodeRecord(body)
	if err != nil {
		return nil, fmt.Errorf("job record %s: %w: restore it, or move it away to go on with the one before it (docs/operations.md#a-damaged-checkpoint)", name, err)
	}
	return r, nil
}

// remove deletes everything of a job behind its tombstone, and that when it is old. What lies above the tombstone is of another
// job of that name.
func (g *registry) remove(ctx context.Context, r *record) error {
	tombstone := recordName(r.Name, r.Sequence)
	for _, prefix := range []string{filesPrefix(r.UID), eventlog.Prefix(r.UID), registryPrefix + r.Name + "/"} {
		names, err := g.storage.List(ctx, prefix)
		if err != nil {
			return fmt.Errorf("list files of job %s: %w", r.Name, err)
		}
		for _, name := range names {
			if strings.HasPrefix(name, registryPrefix) && name >= tombstone && !planted.Is(planted.NewJobsRecordDeleted) {
				continue
			}
			if err := g.storage.Delete(ctx, name); err != nil {
				return fmt.Errorf("delete %s: %w", name, err)
			}
		}
	}
	if time.Since(r.DeletedAt) < keptTombstone || planted.Is(planted.NewJobsRecordDeleted) {
		return nil
	}
	if err := g.storage.Delete(ctx, tombstone); err != nil {
		return fmt.Errorf("delete %s: %w", tombstone, err)
	}
	return nil
}

// filesPrefix is where a job's manifests and snapshot files are.
func filesPrefix(uid string) string { return "jobs/" + uid + "/" }

// sameButModules says whether a running attempt can switch from one version to the other at a barrier. It has opened the
// dead-letter topics of its own version only.
func sameButModules(a, b *functions.Job) bool {
	strip := func(j functions.Job) string {
		letters := map[string]bool{}
		for i := range j.Modules {
			letters[j.Modules[i].DeadLetter] = true
		}
		j.Modules = nil
		body, err := json.Marshal(struct {
			Job     functions.Job
			Letters map[string]bool
		}{j, letters})
		if err != nil {
			panic(fmt.Sprintf("jobmanager: encode job: %v", err))
		}
		return string(body)
	}
	return strip(*a) == strip(*b)
}
