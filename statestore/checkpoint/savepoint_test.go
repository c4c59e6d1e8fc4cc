package checkpoint_test

import (
	"errors"
	"io"
	"path"
	"reflect"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// saved is a storage with one savepoint, "s", that has messages in a segment.
func saved(t *testing.T) (*checkpoint.MemoryStorage, *checkpoint.Savepoint) {
	t.Helper()
	storage := &checkpoint.MemoryStorage{}
	segment, err := checkpoint.CreateSegment(t.Context(), storage, "jobs/ab12/spill/1-1-1-tm", 0, [][]byte{[]byte("messages")})
	if err != nil {
		t.Fatal(err)
	}
	references, err := checkpoint.EncodeSegments([]checkpoint.Segment{{File: segment, To: 16}})
	if err != nil {
		t.Fatal(err)
	}
	tasks := checkpoint.FileRef{Name: "jobs/ab12/data/1-1-1-tm"}
	err = storage.Create(t.Context(), tasks.Name, func(out io.Writer) error {
		w := checkpoint.NewWriter(out)
		return errors.Join(
			w.Section(checkpoint.KindOutbox, 0, 0, "lane", []byte("published")),
			w.Section(checkpoint.KindOutbox, 0, 0, "send/cluster", []byte("unacknowledged")),
			w.Section(checkpoint.KindMeta, 0, 0, "unsettled/in"),
			w.Section(checkpoint.KindMailbox, 0, 0, "", []byte("waiting")),
			w.Section(checkpoint.KindReferences, 0, 0, checkpoint.KindMailbox.String(), references),
			w.Close(&tasks),
		)
	})
	if err != nil {
		t.Fatal(err)
	}
	m := &checkpoint.Manifest{
		Number: 7, KeyGroups: 16, Parallelism: 2, Snapshots: []checkpoint.FileRef{tasks}, Segments: []checkpoint.FileRef{segment, segment},
	}
	s := &checkpoint.Savepoint{Name: "s", Job: "job", UID: "ab12", Version: 3, Versions: []functions.Job{{Name: "job"}}}
	if err := errors.Join(
		s.Begin(t.Context(), storage),
		s.Write(t.Context(), storage, m, func(section *checkpoint.Section) bool { return strings.HasPrefix(section.Name, "send/") }),
		s.Complete(t.Context(), storage),
	); err != nil {
		t.Fatal(err)
	}
	return storage, s
}

func TestASavepointReadsBackAsItWasWritten(t *testing.T) {
	storage, s := saved(t)
	got, err := checkpoint.ReadSavepoint(t.Context(), storage, "s")
	if err != nil || !reflect.DeepEqual(got, s) {
		t.Fatalf("%+v %v, want %+v", got, err, s)
	}
	if got.State != checkpoint.SavepointComplete || got.Checkpoint != 7 || got.Base.Length == 0 || len(got.Segments) != 1 || got.Verify(t.Context(), storage) != nil {
		t.Fatalf("%+v", got)
	}
	kinds := sectionsOf(t, storage, got)
	if want := []string{"outbox send/cluster", "meta unsettled/in", "mailbox", "references mailbox"}; !reflect.DeepEqual(kinds, want) {
		t.Fatalf("%q, want %q", kinds, want)
	}
}

// sectionsOf lists the sections of a savepoint's tasks, and reads the messages that they refer to.
func sectionsOf(t *testing.T, storage checkpoint.Storage, s *checkpoint.Savepoint) (kinds []string) {
	t.Helper()
	m := s.Manifest()
	tasks, err := checkpoint.OpenSnapshot(t.Context(), storage, m.Snapshots[0])
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range tasks.Sections() {
		body, err := tasks.Read(section)
		if err != nil {
			t.Fatal(err)
		}
		kinds = append(kinds, strings.TrimSpace(section.Kind.String()+" "+section.Name))
		if section.Kind != checkpoint.KindReferences {
			continue
		}
		segments, err := tasks.Segments(body)
		if err != nil || !strings.HasPrefix(segments[0].File.Name, s.Directory()+"segment-0-") || segments[0].File.Name != m.Segments[0].Name {
			t.Fatalf("%+v %v, and the manifest names %+v", segments, err, m.Segments)
		}
		if b, err := checkpoint.ReadSegment(t.Context(), storage, &segments[0]); err != nil || string(b) != "messages" {
			t.Fatalf("%q %v", b, err)
		}
	}
	return kinds
}

// A job started from a savepoint uses its files, and may be saved before it has any of its own.
func TestASavepointOfASavepointStandsAlone(t *testing.T) {
	storage, first := saved(t)
	second := &checkpoint.Savepoint{Name: "second", Job: "job", UID: "cd34", Versions: []functions.Job{{Name: "job"}}}
	if err := errors.Join(
		second.Begin(t.Context(), storage),
		second.Write(t.Context(), storage, first.Manifest(), func(*checkpoint.Section) bool { return true }),
		second.Complete(t.Context(), storage),
	); err != nil {
		t.Fatal(err)
	}
	want := sectionsOf(t, storage, first)
	if err := first.Delete(t.Context(), storage); err != nil {
		t.Fatal(err)
	}
	if got := sectionsOf(t, storage, second); !reflect.DeepEqual(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestASavepointWhoseMessagesAreNotNamedIsNotWritten(t *testing.T) {
	storage, s := saved(t)
	m := s.Manifest()
	m.Segments = nil
	second := &checkpoint.Savepoint{Name: "second"}
	if err := second.Write(t.Context(), storage, m, func(*checkpoint.Section) bool { return true }); !errors.Is(err, checkpoint.ErrDamaged) {
		t.Errorf("%v", err)
	}
}

// A copy of a savepoint's directory is valid under another name, in another storage.
func TestACopyOfASavepointIsOne(t *testing.T) {
	storage, _ := saved(t)
	other := &checkpoint.MemoryStorage{}
	names, err := storage.List(t.Context(), "savepoints/s/")
	if err != nil || len(names) != 5 {
		t.Fatalf("%v %v", names, err)
	}
	for _, name := range names {
		copyFile(t, storage, name, other, "savepoints/moved/"+path.Base(name))
	}
	s, err := checkpoint.ReadSavepoint(t.Context(), other, "moved")
	if err != nil || s.Verify(t.Context(), other) != nil || !strings.HasPrefix(s.Manifest().Bases[0].Name, "savepoints/moved/state-") {
		t.Fatalf("%+v %v", s, err)
	}
}

func copyFile(t *testing.T, from checkpoint.Storage, name string, to checkpoint.Storage, as string) {
	t.Helper()
	file, err := from.Open(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := to.Create(t.Context(), as, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(file, 0, file.Size()))
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

func TestEveryFlippedBitOfASavepointIsDetected(t *testing.T) {
	storage, s := saved(t)
	for _, file := range []string{"savepoint", s.Base.Name, s.Tasks.Name, s.Segments[0].Name} {
		name := s.Directory() + file
		open, err := storage.Open(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		for bit := range 8 * int(open.Size()) {
			storage.Flip(name, bit)
			found, err := checkpoint.ReadSavepoint(t.Context(), storage, "s")
			if err == nil {
				err = found.Verify(t.Context(), storage)
			}
			if !errors.Is(err, checkpoint.ErrDamaged) {
				t.Fatalf("%s: bit %d of byte %d: %v", file, bit%8, bit/8, err)
			}
			storage.Flip(name, bit)
		}
	}
	storage.Tear(s.Directory()+s.Tasks.Name, 10)
	if err := s.Verify(t.Context(), storage); !errors.Is(err, checkpoint.ErrDamaged) {
		t.Errorf("a torn file: %v", err)
	}
	if err := storage.Delete(t.Context(), s.Directory()+s.Base.Name); err != nil {
		t.Fatal(err)
	}
	if err := s.Verify(t.Context(), storage); !errors.Is(err, checkpoint.ErrDamaged) || !strings.Contains(err.Error(), s.Base.Name) {
		t.Errorf("a missing file: %v", err)
	}
}

func TestASavepointIsOfOneWriter(t *testing.T) {
	storage, s := saved(t)
	second := &checkpoint.Savepoint{Name: "s", Job: "other"}
	if err := second.Begin(t.Context(), storage); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("a second one of the name: %v", err)
	}
	if err := s.Fail(t.Context(), storage, "late"); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("the failure of one that is complete: %v", err)
	}
	if err := s.Verify(t.Context(), storage); err != nil {
		t.Errorf("the first: %v", err)
	}
	// Marking a savepoint as failed wins over a writer that is still running.
	third := &checkpoint.Savepoint{Name: "third", Job: "job", Versions: []functions.Job{{}}}
	if err := third.Begin(t.Context(), storage); err != nil {
		t.Fatal(err)
	}
	if got, err := checkpoint.ReadSavepoint(t.Context(), storage, "third"); err != nil || got.State != checkpoint.SavepointBegun || got.Job != "job" {
		t.Errorf("%+v %v", got, err)
	}
	if err := third.Fail(t.Context(), storage, "its leader is gone"); err != nil {
		t.Fatal(err)
	}
	if err := third.Complete(t.Context(), storage); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("the writer: %v", err)
	}
	list, err := checkpoint.ListSavepoints(t.Context(), storage)
	if err != nil || len(list) != 2 || list[1].State != checkpoint.SavepointFailed || list[1].Failed != "its leader is gone" {
		t.Fatalf("%+v %v", list, err)
	}
	for _, s := range list {
		if err := s.Delete(t.Context(), storage); err != nil {
			t.Error(err)
		}
	}
	if names, err := storage.List(t.Context(), "savepoints/"); err != nil || len(names) > 0 {
		t.Errorf("%v %v", names, err)
	}
	if _, err := checkpoint.ReadSavepoint(t.Context(), storage, "s"); !errors.Is(err, checkpoint.ErrNotExist) {
		t.Errorf("one that is deleted: %v", err)
	}
}

func FuzzSavepoint(f *testing.F) {
	f.Add(checkpoint.SealText("weir-savepoint", 1, []byte(`{"format":1,"keyGroups":1,"versions":[{}],"base":{"name":"a"},"tasks":{"name":"b"}}`+"\n")))
	f.Add([]byte("weir-savepoint 1 0 00000000\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		// Arbitrary text with a valid checksum, as from an attacker or a bug.
		storage := &checkpoint.MemoryStorage{}
		for name, content := range map[string][]byte{"savepoints/a/savepoint": b, "savepoints/b/savepoint": checkpoint.SealText("weir-savepoint", 1, append(b, '\n'))} {
			if err := storage.Create(t.Context(), name, func(w io.Writer) error { _, err := w.Write(content); return err }); err != nil {
				t.Fatal(err)
			}
		}
		list, err := checkpoint.ListSavepoints(t.Context(), storage)
		if err != nil || len(list) != 2 {
			t.Fatalf("%+v %v", list, err)
		}
		for _, s := range list {
			if s.State == checkpoint.SavepointComplete {
				for _, ref := range append(s.Manifest().Files(), checkpoint.FileRef{Name: s.Directory() + "x"}) {
					if err := checkpoint.CheckName(ref.Name); err != nil || !strings.HasPrefix(ref.Name, s.Directory()) {
						t.Fatalf("%q: %v", ref.Name, err)
					}
				}
				_ = s.Spec()
			}
		}
	})
}

// A stale writer completes a savepoint that has since been deleted or restarted.
func TestALateCompletionOfADeletedSavepointCountsForNothing(t *testing.T) {
	for _, again := range []bool{false, true} {
		storage := &checkpoint.MemoryStorage{}
		late := &checkpoint.Savepoint{
			Name: "s", Job: "job", KeyGroups: 1, Versions: []functions.Job{{}}, Base: checkpoint.FileRef{Name: "a"}, Tasks: checkpoint.FileRef{Name: "b"},
		}
		if err := errors.Join(late.Begin(t.Context(), storage), late.Delete(t.Context(), storage)); err != nil {
			t.Fatal(err)
		}
		if again {
			if err := (&checkpoint.Savepoint{Name: "s", Job: "job"}).Begin(t.Context(), storage); err != nil {
				t.Fatal(err)
			}
		}
		if err := late.Complete(t.Context(), storage); !errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("begun again %v: %v", again, err)
		}
		names, err := storage.List(t.Context(), "savepoints/")
		if err != nil || len(names) != map[bool]int{true: 1, false: 0}[again] {
			t.Errorf("begun again %v: %v %v", again, names, err)
		}
	}
}

func TestACopyWithoutItsFirstFileTakesTheName(t *testing.T) {
	storage, _ := saved(t)
	if err := storage.Delete(t.Context(), "savepoints/s/begun"); err != nil {
		t.Fatal(err)
	}
	if err := (&checkpoint.Savepoint{Name: "s", Job: "job"}).Begin(t.Context(), storage); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("%v", err)
	}
	if names, err := checkpoint.BegunSavepoints(t.Context(), storage); err != nil || len(names) > 0 {
		t.Errorf("%v %v", names, err)
	}
	if s, err := checkpoint.ReadSavepoint(t.Context(), storage, "s"); err != nil || s.Verify(t.Context(), storage) != nil {
		t.Errorf("%+v %v", s, err)
	}
}

func TestAWriterThatWasLeftBehindTouchesNothingOfTheNext(t *testing.T) {
	storage, s := saved(t)
	late := *s
	if err := s.Delete(t.Context(), storage); err != nil {
		t.Fatal(err)
	}
	next := &checkpoint.Savepoint{Name: "s", Job: "job", Versions: []functions.Job{{}}}
	if err := next.Begin(t.Context(), storage); err != nil {
		t.Fatal(err)
	}
	if err := late.Fail(t.Context(), storage, "late"); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("%v", err)
	}
	if got, err := checkpoint.ReadSavepoint(t.Context(), storage, "s"); err != nil || got.State != checkpoint.SavepointBegun || got.Token != next.Token {
		t.Errorf("%+v %v", got, err)
	}
}
