// Package checkpoint stores what a job needs to recover from a crash: snapshot files, and the
// manifest log that lists the committed ones.
//
// It hides formats, checksums, storage and retention. Invariants: a readable manifest is complete,
// every file that it lists exists with that length and checksum, and manifest numbers are
// consecutive and never reused. Creating a manifest (create-if-absent) commits an epoch. All
// decisions are left to the coordinator in runtime/jobmanager.
package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// Storage stores files. Names may contain '/', as in "jobs/ab12/manifest-0000000000000007".
// Implementations must be safe for concurrent use and pass the checkpointtest suite.
type Storage interface {
	// Create atomically stores the output of write under name. If it returns nil, the file survives
	// a power loss. It returns ErrExists if the name is taken. After any other error, the file may
	// or may not exist.
	Create(ctx context.Context, name string, write func(io.Writer) error) error
	// Open opens a file, or returns ErrNotExist. ctx must last until the file is closed, because it
	// also cancels reads over a network.
	Open(ctx context.Context, name string) (File, error)
	// List returns all names with the prefix, sorted.
	List(ctx context.Context, prefix string) ([]string, error)
	// Delete removes a file if it exists. A power loss may undo a directory's latest deletions.
	Delete(ctx context.Context, name string) error
	// Sync makes a directory's entries durable, including deletions and files whose Create had an
	// unknown outcome. It is not recursive, writes nothing, and ignores a missing directory.
	Sync(ctx context.Context, directory string) error
	// Refresh makes all files that any process has created below a directory visible to Open and
	// List. Without it, they may miss recent files. Create always detects a taken name.
	Refresh(ctx context.Context, directory string) error
}

// File is an open file of a Storage.
type File interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// ReadPieces implements ReadAt for a File that is fetched in pieces. piece returns bytes from an
// offset below size, and may return fewer or more than want.
func ReadPieces(b []byte, at int64, name string, size int64, piece func(at, want int64) ([]byte, error)) (int, error) {
	if at < 0 {
		return 0, fmt.Errorf("read %s: offset %d", name, at)
	}
	n := 0
	for n < len(b) {
		if at+int64(n) >= size {
			return n, io.EOF
		}
		some, err := piece(at+int64(n), int64(len(b)-n))
		if err != nil {
			return n, err
		}
		n += copy(b[n:], some)
	}
	return n, nil
}

// CheckName rejects invalid file names. Elements that start with a dot are reserved.
func CheckName(name string) error {
	if !validName(name) {
		return fmt.Errorf("file name %q: want elements separated by '/', none empty or starting with a dot", name)
	}
	return nil
}

func validName(name string) bool {
	if strings.ContainsAny(name, "\\\x00") {
		return false
	}
	for element := range strings.SplitSeq(name, "/") {
		if element == "" || element[0] == '.' {
			return false
		}
	}
	return true
}

var (
	ErrExists   = errors.New("file already exists")
	ErrNotExist = errors.New("file does not exist")
	// ErrDamaged reports a corrupt file. It is wrapped with the file's name and the defect.
	ErrDamaged = errors.New("damaged")
	// ErrNewer reports a format written by a later version of Weir.
	ErrNewer = errors.New("written by a newer version of weir")
)

// Manifest is one entry of a job's manifest log. It is stored as JSON, inline files and a checksum
// line.
//
// A new field needs a row in runtime/jobmanager/internal/facts/table.go. A savepoint can hold it if
// its tag "savepoint" names a new feature, which releases without the field then refuse.
type Manifest struct {
	Format      int       `json:"format"`
	Number      uint64    `json:"number"`          // consecutive from 1, never reused; also the epoch number
	Term        uint64    `json:"term"`            // the coordinator's term
	Claim       uint64    `json:"claim,omitempty"` // distinguishes coordinators that began the same term
	Attempt     uint64    `json:"attempt"`         // of the tasks that took the snapshot, or start from it
	UID         string    `json:"uid"`             // the job's
	Job         string    `json:"job"`
	Version     int       `json:"version"` // of the job, as deployed
	KeyGroups   int       `json:"keyGroups"`
	Parallelism int       `json:"parallelism"`
	Time        time.Time `json:"time"`
	Epoch       bool      `json:"epoch"`              // false if it only starts a term or attempt
	Final       bool      `json:"final,omitempty"`    // the job stopped after this checkpoint
	Sent        bool      `json:"sent,omitempty"`     // the snapshots' at-least-once output has been delivered
	Bases       []FileRef `json:"bases"`              // compacted state
	Deltas      []FileRef `json:"deltas"`             // applied in order, after the bases
	Snapshots   []FileRef `json:"snapshots"`          // of this epoch: positions, mailboxes, in-flight messages
	Segments    []FileRef `json:"segments,omitempty"` // spilled messages that the snapshots refer to
	Lanes       []Lane    `json:"lanes"`
	Origins     []Origin  `json:"origins,omitempty"` // recent attempts, oldest first, if hosts keep state
	// Inline holds small snapshot files by name (see InlineBytes), stored raw after the JSON.
	Inline map[string][]byte `json:"-"`
	// Letters has an entry for each key group that has had dead letters.
	Letters []LetterCount `json:"letters,omitempty" savepoint:"field"`
	// EventTime is nil unless the job has had an event-time function.
	EventTime *EventTime `json:"eventTime,omitempty" savepoint:"field"`
	// Totals is nil before the first epoch, and in the manifests of earlier releases.
	Totals *Totals `json:"totals,omitempty" savepoint:"field"`
	// PagedMaps is true if the index of a map has ever been stored in pages, or if session windows
	// may have wide panes.
	PagedMaps bool `json:"pagedMaps,omitempty" savepoint:"field"`
	// WindowTransfers is true if an oversized window has ever been moved to a kept firing in steps.
	WindowTransfers bool `json:"windowTransfers,omitempty" savepoint:"window-transfers"`
	// Warnings are those that tasks have raised since the job's code or settings last changed.
	Warnings Warnings `json:"warnings,omitempty"`
	// PausedRuns counts the paused workflow runs. It is nil if the number is unknown, as in a savepoint
	// or after an earlier release has run the job.
	PausedRuns *int64 `json:"pausedRuns,omitempty"`
	// SavedLanes are lanes of the job that took a savepoint. They remain until the first checkpoint of
	// a job that starts from it, so that its destinations can detect lost commits.
	SavedLanes []Lane `json:"savedLanes,omitempty"`
	// Loads has the ingresses that other inputs wait for.
	Loads Loads `json:"loads,omitempty" savepoint:"field"`
	// Patches holds the snapshots of the last epoch, if the JobManager has added deltas since. State
	// that a host has kept from that epoch lacks only those deltas.
	Patches []FileRef `json:"patches,omitempty"`
	// Replaced lists the checkpoints at which versions were replaced, until they are restore points.
	Replaced []Replaced `json:"replaced,omitempty"`
	// Input is the log of the input that no source can deliver again.
	Input keptInput `json:"input,omitzero"`
	// Replay is the part of that log which the last restore replays.
	Replay inputReplay `json:"replay,omitzero"`
	// Unfinished keeps the first of Replay.Files after the replay, if that lists work which had not completed.
	Unfinished []FileRef `json:"unfinished,omitempty" savepoint:"unfinished-work"`
	// RunTimes has when workflow runs first handled the events that the last restore makes them handle again.
	RunTimes []FileRef `json:"runTimes,omitempty" savepoint:"run-times"`
	// Restored is the ID of the job's last restore.
	Restored uint64 `json:"restored,omitempty" savepoint:"saved-restore"`
	// Erasures are the files that list erased keys, so that no restore brings them back.
	Erasures []FileRef `json:"erasures,omitempty" savepoint:"saved-erasures"`
	// Code lists the modules that workflow runs are on, once a workflow has had edition 3.
	Code []RunCode `json:"code,omitempty" savepoint:"run-code"`
	// RestoredAt is the time of the job's last restore, in Unix milliseconds, or 0.
	RestoredAt int64 `json:"restoredAt,omitempty" savepoint:"restore-time"`
	// Secret is the key from which idempotency keys and the seeds of runs derive, once the job has kept
	// its input. No API may return it.
	Secret []byte `json:"secret,omitempty"`
	// TimeRestarts counts how often the watermarks have restarted since then.
	TimeRestarts int64 `json:"timeRestarts,omitempty"`
	// Report has the totals of what the last replay did differently.
	Report restoreReport `json:"report,omitzero" savepoint:"restore-report"`
	// Stored is the size of the live data, if all tasks have reported it.
	Stored storedBytes `json:"stored,omitzero"`
	// Writers has the recent attempts that kept their state in Redis, oldest first.
	Writers []Attempt `json:"writers,omitempty"`
	// RanAt is the time of the last epoch, in Unix milliseconds. It is 0 if an earlier release wrote that.
	RanAt int64 `json:"ranAt,omitempty"`
	// Moved has, by Lane.Cluster, the checkpoint that last moved the job to that Kafka cluster.
	Moved map[string]uint64 `json:"moved,omitempty"`
	// Accepted has the pairs of fields that do not pause a workflow run.
	Accepted []FieldPair `json:"accepted,omitempty" savepoint:"accepted-fields"`
}

// Attempt has the random token with which an attempt marks its writes. The number is not enough,
// because a copy of the installation uses the same numbers.
type Attempt struct {
	Number uint64 `json:"number"`
	Token  string `json:"token"`
}

type storedBytes struct {
	Checkpoint uint64 `json:"checkpoint"` // at which tasks measured it
	State      int64  `json:"state,omitempty"`
	Timers     int64  `json:"timers,omitempty"`
	Messages   int64  `json:"messages,omitempty"`
}

// Replaced names the last checkpoint with the state of a version.
type Replaced struct {
	Checkpoint uint64 `json:"checkpoint"`
	Version    int    `json:"version"`
}

// Lane is one ordered publisher of exactly-once output.
type Lane struct {
	ID        string   `json:"id"`      // transactional id and marker key; holds the job's uid
	Cluster   string   `json:"cluster"` // key of the egress cluster in the job's version (functions.Cluster, hashed)
	Task      int      `json:"task"`
	Published uint64   `json:"published"`        // the last epoch known to be published
	Cookie    []byte   `json:"cookie,omitempty"` // opaque egress data, from sealing the last outbox
	Outboxes  []Outbox `json:"outboxes,omitempty"`
	// Carries lists the keys of the destinations whose records the lane writes in one transaction.
	Carries []string `json:"carries,omitempty"`
	// ClusterID is the ID of the lane's Kafka cluster, or empty if that is unknown.
	ClusterID string `json:"clusterId,omitempty"`
	// MovedTo is set from a move until the next epoch. It is the key of the cluster that gets the lane's
	// pending output, and in which the lane has no marker yet.
	MovedTo string `json:"movedTo,omitempty"`
}

// Outbox is the output of one epoch in one lane, committed but not yet known to be published.
type Outbox struct {
	Number uint64  `json:"number"`
	File   FileRef `json:"file"` // holds this lane's KindOutbox sections, in order
}

// FileRef identifies a snapshot file by name, length and checksum, and the epoch that wrote it.
type FileRef struct {
	Name   string `json:"name"`
	Length int64  `json:"length"`
	CRC    uint32 `json:"crc"`            // CRC32C of the footer, which holds the CRC32C of every section
	Rest   int64  `json:"rest,omitempty"` // bytes that are not state: output, positions, messages
	Number uint64 `json:"number,omitempty"`
	// Groups, unless empty, includes every key group of which a base or delta has a block. It only
	// saves reads: a reader that ignores it gets the same state.
	Groups GroupSet `json:"groups,omitzero"`
}
