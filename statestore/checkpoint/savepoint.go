package checkpoint

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"path"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
)

const (
	// SavepointVersion is what this package writes, unless the state has paged maps or it needs facts.
	SavepointVersion = 1
	pagedSavepoint   = 2
	factsSavepoint   = 3

	savepointPrefix = "savepoints/"
	savepointWord   = "weir-savepoint" // of SealText
	// maxSavepointBytes limits a description, which holds the specs of a job's recent versions.
	maxSavepointBytes = 64 << 20
	// maxTrailerBytes is more than SealText appends.
	maxTrailerBytes = 128

	// begunFile reserves a savepoint's name. describedFile completes it, or records why it failed.
	begunFile     = "begun"
	describedFile = "savepoint"
	// Data files carry their writer's token, so a stale writer cannot touch another's files.
	stateFile   = "state"
	tasksFile   = "tasks"
	segmentFile = "segment-%d"
	erasureFile = "erasures-%d"
	workFile    = "unfinished-%d"
	timesFile   = "run-times-%d"
)

// SavepointState is the progress of a savepoint.
type SavepointState string

const (
	SavepointBegun    SavepointState = "in-progress"
	SavepointComplete SavepointState = "complete"
	SavepointFailed   SavepointState = "failed"
	SavepointDamaged  SavepointState = "damaged"
)

// Savepoint is a self-contained checkpoint, kept until a user deletes it, from which a job can be
// moved, forked or restarted. Its files are in savepoints/<name> and refer to each other by base
// name, so the directory can be copied to any storage and name. It holds all state but no
// exactly-once output, which is published before it completes. See docs/internals/formats.md.
type Savepoint struct {
	Name  string         `json:"-"` // the name of its directory
	State SavepointState `json:"-"`

	Format      int                  `json:"format"`
	Failed      string               `json:"failed,omitempty"` // why it was not completed
	Token       string               `json:"token,omitempty"`  // of its writer
	Job         string               `json:"job"`
	UID         string               `json:"uid"` // the job's
	Version     int                  `json:"version"`
	Time        time.Time            `json:"time"`
	Checkpoint  uint64               `json:"checkpoint"` // number of the manifest that it holds
	KeyGroups   int                  `json:"keyGroups"`
	Parallelism int                  `json:"parallelism"`
	Versions    []functions.Job      `json:"versions"`   // all that may have state here; the current one last
	Dictionary  functions.Dictionary `json:"dictionary"` // explains the IDs in its files
	Base        FileRef              `json:"base"`
	Tasks       FileRef              `json:"tasks"`              // positions, mailboxes, messages in flight
	Segments    []FileRef            `json:"segments,omitempty"` // that Tasks refers to
	SHA256      map[string]string    `json:"sha256,omitempty"`   // of every file, in hexadecimal
	Letters     []LetterCount        `json:"letters,omitempty"`
	EventTime   *EventTime           `json:"eventTime,omitempty"`
	Totals      *Totals              `json:"totals,omitempty"`
	Loads       Loads                `json:"loads,omitempty"`
	PagedMaps   bool                 `json:"pagedMaps,omitempty"`
	Periods     []Period             `json:"periods,omitempty"` // of the job and of those that it continues
	// Offsets says which ingresses of the last version take over the positions of earlier ones. The
	// positions still have the earlier IDs if that version never committed a checkpoint.
	Offsets json.RawMessage `json:"offsets,omitempty"`
	// Lanes become Manifest.SavedLanes. They have no outboxes.
	Lanes []Lane `json:"lanes,omitempty"`
	// Modules are the WASM modules of its workflow runs. A release that lacks the field ignores them.
	Modules []FileRef `json:"modules,omitempty"`

	Namespaced bool `json:"namespaced,omitempty"` // false if a release with cluster-wide names created it

	facts Manifest // only those without a field above; see eachFact
}

// savepointDirectory is the prefix of the names of a savepoint's files.
func savepointDirectory(name string) string { return savepointPrefix + name + "/" }

// Directory is the prefix of its files' names.
func (s *Savepoint) Directory() string { return savepointDirectory(s.Name) }

// Spec returns the job version from which the savepoint was taken.
func (s *Savepoint) Spec() *functions.Job { return &s.Versions[len(s.Versions)-1] }

// Bytes returns the total size of its files.
func (s *Savepoint) Bytes() (sum int64) {
	for _, ref := range s.refs() {
		sum += ref.Length
	}
	return sum
}

func (s *Savepoint) create(ctx context.Context, storage Storage, file string) error {
	var text []byte
	facts, err := s.encodeFacts()
	if len(facts) > 0 {
		s.Format = factsSavepoint
	}
	if err == nil {
		text, err = json.Marshal(savepointFile{s, facts})
	}
	if err == nil && len(text) > maxSavepointBytes-maxTrailerBytes {
		err = fmt.Errorf("metadata of %d bytes exceeds the limit of %d", len(text), maxSavepointBytes)
	}
	if err != nil {
		return fmt.Errorf("encode savepoint %s: %w", s.Name, err)
	}
	err = storage.Create(ctx, s.Directory()+file, writeBytes(SealText(savepointWord, max(s.Format, SavepointVersion), append(text, '\n'))))
	if err != nil {
		return fmt.Errorf("savepoint %s: %w", s.Name, err)
	}
	return nil
}

// Begin reserves the savepoint's name. It returns ErrExists if a savepoint in any state has it.
func (s *Savepoint) Begin(ctx context.Context, storage Storage) error {
	s.Format, s.State, s.Token = SavepointVersion, SavepointBegun, rand.Text()
	if err := s.heading("").create(ctx, storage, begunFile); err != nil {
		return err
	}
	// A copied savepoint has no begunFile.
	_, err := readFile(ctx, storage, s.Directory()+describedFile, maxSavepointBytes)
	if errors.Is(err, ErrNotExist) {
		return nil
	}
	if err == nil || errors.Is(err, ErrDamaged) {
		err = ErrExists
	}
	return fmt.Errorf("savepoint %s: %w", s.Name, errors.Join(err, storage.Delete(ctx, s.Directory()+begunFile)))
}

// file returns the full name of one of this writer's data files.
func (s *Savepoint) file(name string) string { return s.Directory() + name + "-" + s.Token }

// heading returns the description of an incomplete savepoint.
func (s *Savepoint) heading(failed string) *Savepoint {
	return &Savepoint{
		Name: s.Name, Namespaced: s.Namespaced, Format: SavepointVersion, Failed: failed, Token: s.Token,
		Job: s.Job, UID: s.UID, Version: s.Version, Time: s.Time,
	}
}

// Write durably copies m's content into the savepoint's files and records them in s. Call Complete
// next. It copies only the output sections that keep accepts.
//
// Expired values are copied too, and readers ignore them. Compaction drops a value only if two
// clocks agree that it has expired. Here there is just one, which may be fast.
func (s *Savepoint) Write(ctx context.Context, storage Storage, m *Manifest, keep func(*Section) bool) error {
	s.Checkpoint, s.KeyGroups, s.Parallelism = m.Number, m.KeyGroups, m.Parallelism
	s.eachFact(m, func(_ string, field, saved reflect.Value) { saved.Set(field) })
	s.Lanes = slices.Clone(m.SavedLanes)
	for _, lane := range m.Lanes {
		if len(lane.Cookie) > 0 {
			s.Lanes = append(s.Lanes, Lane{ID: lane.ID, Cluster: lane.Cluster, Task: lane.Task, Cookie: lane.Cookie})
		}
	}
	if s.PagedMaps {
		s.Format = pagedSavepoint
	}
	to := &summed{Storage: m.Over(storage), sums: map[string]string{}}
	places := map[string]FileRef{}
	var err error
	s.Base, err = joinGroups(ctx, to, s.file(stateFile), KindBase, m.Bases, m.Deltas, GroupRange(0, m.KeyGroups), 0, 0)
	copyAll := func(name string, files []FileRef) (copies []FileRef) {
		if err == nil {
			copies, err = s.copyFiles(ctx, to, name, files, places)
		}
		return copies
	}
	s.Segments, s.facts.Erasures = copyAll(segmentFile, m.Segments), copyAll(erasureFile, m.Erasures)
	s.facts.Unfinished, s.facts.RunTimes = copyAll(workFile, m.Unfinished), copyAll(timesFile, m.RunTimes)
	if err == nil {
		err = s.copyTasks(ctx, to, m, places, keep)
	}
	if err != nil {
		return fmt.Errorf("savepoint %s: %w", s.Name, err)
	}
	for _, ref := range s.refs() {
		ref.Name, ref.Number = path.Base(ref.Name), m.Number
	}
	s.SHA256 = to.sums
	return nil
}

// copyFiles copies each file once, under a numbered name, and records the copy in places.
func (s *Savepoint) copyFiles(ctx context.Context, to Storage, name string, files []FileRef, places map[string]FileRef) (copies []FileRef, _ error) {
	for _, ref := range files {
		if _, twice := places[ref.Name]; twice {
			continue
		}
		copied := FileRef{Name: s.file(fmt.Sprintf(name, len(copies)))}
		if err := copySections(ctx, to, &copied, []FileRef{ref}, func(_ *Snapshot, _ *Section, body []byte) ([]byte, bool, error) {
			return body, true, nil
		}); err != nil {
			return nil, err
		}
		places[ref.Name] = copied
		copies = append(copies, copied)
	}
	return copies, nil
}

// copyTasks copies the snapshots without state and unwanted output, and updates segment references.
func (s *Savepoint) copyTasks(ctx context.Context, to Storage, m *Manifest, places map[string]FileRef, keep func(*Section) bool) error {
	s.Tasks = FileRef{Name: s.file(tasksFile)}
	return copySections(ctx, to, &s.Tasks, m.Snapshots, func(file *Snapshot, section *Section, body []byte) ([]byte, bool, error) {
		switch {
		case section.Kind == KindDelta, section.Kind == KindOutbox && !keep(section):
			return nil, false, nil
		case section.Kind != KindReferences:
			return body, true, nil
		}
		segments, err := file.Segments(body)
		if err != nil {
			return nil, false, err
		}
		for i := range segments {
			copied, known := places[segments[i].File.Name]
			if !known {
				return nil, false, fmt.Errorf("%w: %s refers to segment %s, which is not in its manifest", ErrDamaged, file.name, segments[i].File.Name)
			}
			segments[i].File = copied
			segments[i].File.Name = path.Base(copied.Name)
		}
		body, err = EncodeSegments(segments)
		return body, true, err
	})
}

// copySections writes one file with the sections of others, as transformed or dropped by change.
func copySections(ctx context.Context, storage Storage, to *FileRef, from []FileRef,
	change func(*Snapshot, *Section, []byte) (body []byte, wanted bool, err error)) error {
	files, err := OpenSnapshots(ctx, storage, from)
	if err != nil {
		return err
	}
	err = storage.Create(ctx, to.Name, func(out io.Writer) error {
		w := NewWriter(out)
		if err := ReadSections(files, func(*Section) bool { return true }, func(file *Snapshot, section Section, body []byte) error {
			body, wanted, err := change(file, &section, body)
			if err != nil || !wanted {
				return err
			}
			return w.Section(section.Kind, section.Task, section.Group, section.Name, body)
		}); err != nil {
			return err
		}
		return w.Close(to)
	})
	return errors.Join(err, CloseSnapshots(files))
}

// refs returns pointers to the savepoint's file references.
func (s *Savepoint) refs() []*FileRef {
	refs := []*FileRef{&s.Base, &s.Tasks}
	for _, list := range [][]FileRef{s.Segments, s.facts.Erasures, s.facts.Unfinished, s.facts.RunTimes, s.Modules} {
		for i := range list {
			refs = append(refs, &list[i])
		}
	}
	return refs
}

// Complete commits the savepoint after Write. It returns ErrExists if the savepoint was marked as
// failed or deleted since Begin. After any other error, call Fail to learn the outcome.
func (s *Savepoint) Complete(ctx context.Context, storage Storage) error {
	if err := s.create(ctx, storage, describedFile); err != nil {
		return err
	}
	// The create also succeeds for a stale writer whose savepoint has been deleted.
	err := s.ours(ctx, storage, begunFile)
	if err == nil {
		s.State = SavepointComplete
		return nil
	}
	if errors.Is(err, ErrExists) && s.ours(ctx, storage, describedFile) == nil {
		err = errors.Join(err, storage.Delete(ctx, s.Directory()+describedFile))
	}
	return fmt.Errorf("savepoint %s: %w", s.Name, err)
}

// ours returns ErrExists unless the description file exists and has this writer's token.
func (s *Savepoint) ours(ctx context.Context, storage Storage, file string) error {
	there, err := readDescription(ctx, storage, s.Name, file)
	if errors.Is(err, ErrNotExist) || err == nil && there.Token != s.Token {
		return fmt.Errorf("%w: it was deleted while being written", ErrExists)
	}
	return err
}

func (s *Savepoint) remove(ctx context.Context, storage Storage, which func(file string) bool) error {
	names, err := storage.List(ctx, s.Directory())
	for _, name := range names {
		if err == nil && which(strings.TrimPrefix(name, s.Directory())) {
			err = storage.Delete(ctx, name)
		}
	}
	if err != nil {
		return fmt.Errorf("savepoint %s: %w", s.Name, err)
	}
	return nil
}

// Delete removes the savepoint: first describedFile, which commits it, and last begunFile.
func (s *Savepoint) Delete(ctx context.Context, storage Storage) error {
	defer Prune(storage, s.Directory())
	for _, which := range []func(string) bool{
		func(file string) bool { return file == describedFile },
		func(file string) bool { return file != begunFile },
		func(string) bool { return true },
	} {
		if err := s.remove(ctx, storage, which); err != nil {
			return err
		}
	}
	return nil
}

// Manifest returns the manifest from which a job starts, with the savepoint's files and checkpoint
// number. The term, the attempt and the job's identity are not set.
func (s *Savepoint) Manifest() *Manifest {
	absolute := func(refs ...FileRef) []FileRef {
		refs = slices.Clone(refs)
		for i := range refs {
			refs[i].Name = s.Directory() + refs[i].Name
		}
		return refs
	}
	m := &Manifest{Number: s.Checkpoint, KeyGroups: s.KeyGroups, Parallelism: s.Parallelism, Time: s.Time, SavedLanes: s.Lanes}
	s.eachFact(m, func(_ string, field, saved reflect.Value) { field.Set(saved) })
	m.Bases, m.Snapshots, m.Segments, m.Erasures = absolute(s.Base), absolute(s.Tasks), absolute(s.Segments...), absolute(m.Erasures...)
	m.Unfinished, m.RunTimes = absolute(m.Unfinished...), absolute(m.RunTimes...)
	return m
}

// Verify reads every file. It returns ErrDamaged for a missing one, or a wrong length or SHA-256.
func (s *Savepoint) Verify(ctx context.Context, storage Storage) error {
	var errs []error
	for _, ref := range s.refs() {
		errs = append(errs, s.verify(ctx, storage, ref))
	}
	return errors.Join(errs...)
}

func (s *Savepoint) verify(ctx context.Context, storage Storage, ref *FileRef) error {
	name := s.Directory() + ref.Name
	file, err := storage.Open(ctx, name)
	if errors.Is(err, ErrNotExist) {
		return fmt.Errorf("savepoint %s: %s: %w: %w", s.Name, name, ErrDamaged, err)
	}
	if err != nil {
		return fmt.Errorf("savepoint %s: %s: %w", s.Name, name, err)
	}
	sum := sha256.New()
	_, err = io.Copy(sum, io.NewSectionReader(file, 0, file.Size()))
	if got := hex.EncodeToString(sum.Sum(nil)); err == nil && (file.Size() != ref.Length || got != s.SHA256[ref.Name]) {
		err = fmt.Errorf("%w: %d bytes with SHA-256 %s, want %d with %s", ErrDamaged, file.Size(), got, ref.Length, s.SHA256[ref.Name])
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("savepoint %s: %s: %w", s.Name, name, err)
	}
	return nil
}

// ReadSavepoint reads a savepoint's description, or returns ErrNotExist.
func ReadSavepoint(ctx context.Context, storage Storage, name string) (*Savepoint, error) {
	s, err := readDescription(ctx, storage, name, describedFile)
	if errors.Is(err, ErrNotExist) {
		s, err = readDescription(ctx, storage, name, begunFile)
	}
	if err != nil {
		return nil, fmt.Errorf("savepoint %s: %w", name, err)
	}
	return s, nil
}

func readDescription(ctx context.Context, storage Storage, name, file string) (*Savepoint, error) {
	b, err := readFile(ctx, storage, savepointDirectory(name)+file, maxSavepointBytes)
	var s *Savepoint
	if err == nil {
		s, err = decodeSavepoint(b, file == describedFile)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", savepointDirectory(name)+file, err)
	}
	s.Name = name
	return s, nil
}

func decodeSavepoint(b []byte, described bool) (*Savepoint, error) {
	text, format, err := OpenText(savepointWord, factsSavepoint, b)
	if err != nil {
		return nil, err
	}
	s := &Savepoint{State: SavepointBegun}
	file := savepointFile{Savepoint: s}
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err := s.decodeFacts(file.Facts); err != nil {
		return nil, err
	}
	switch {
	case format == pagedSavepoint && !s.PagedMaps:
		return nil, fmt.Errorf("%w: format %d without paged maps", ErrNewer, format)
	case s.Failed != "":
		s.State = SavepointFailed
	case described:
		s.State = SavepointComplete
	}
	if s.State != SavepointComplete {
		return s, nil
	}
	if len(s.Versions) == 0 || s.KeyGroups < 1 || s.KeyGroups > functions.MaxKeyGroups {
		return nil, fmt.Errorf("%w: invalid job with %d versions and %d key groups", ErrDamaged, len(s.Versions), s.KeyGroups)
	}
	for i := range s.Versions {
		for m := range s.Versions[i].Modules {
			if s.Versions[i].Modules[m].Description == nil {
				return nil, fmt.Errorf("%w: module %d of job version %d has no description", ErrDamaged, m, i)
			}
		}
	}
	for _, ref := range s.refs() {
		if !validName(ref.Name) || path.Base(ref.Name) != ref.Name {
			return nil, fmt.Errorf("%w: file %q is outside the savepoint directory", ErrDamaged, ref.Name)
		}
	}
	return s, nil
}

// summed is a Storage that records the SHA-256 of each file that it creates, by base name.
type summed struct {
	Storage
	sums map[string]string
}

// Create writes a file; see Storage.
func (s *summed) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	var sum hash.Hash
	err := s.Storage.Create(ctx, name, func(w io.Writer) error {
		sum = sha256.New()
		return write(io.MultiWriter(w, sum))
	})
	if err == nil {
		s.sums[path.Base(name)] = hex.EncodeToString(sum.Sum(nil))
	}
	return err
}
