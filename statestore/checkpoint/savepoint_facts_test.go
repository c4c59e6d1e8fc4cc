package checkpoint_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// describe saves m with a fixed token, and returns the savepoint's description.
func describe(t *testing.T, storage checkpoint.Storage, m *checkpoint.Manifest) []byte {
	t.Helper()
	s := &checkpoint.Savepoint{Name: "s", Format: 1, Token: "TOKEN", Job: "job", UID: "ab12", Versions: []functions.Job{{Name: "job"}}}
	storeDescription(t, storage, "savepoints/s/begun", `{"format":1,"token":"TOKEN"}`, 1)
	if err := errors.Join(s.Write(t.Context(), storage, m, nil), s.Complete(t.Context(), storage)); err != nil {
		t.Fatal(err)
	}
	file, err := storage.Open(t.Context(), "savepoints/s/savepoint")
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(io.NewSectionReader(file, 0, file.Size()))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func storeDescription(t *testing.T, storage checkpoint.Storage, name, description string, format int) {
	t.Helper()
	if err := storage.Create(t.Context(), name, func(w io.Writer) error {
		_, err := w.Write(checkpoint.SealText("weir-savepoint", format, []byte(description+"\n")))
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

// Release 0.4.0 wrote the golden file.
func TestASavepointWithoutErasuresKeepsItsBytes(t *testing.T) {
	m := &checkpoint.Manifest{
		Number: 7, KeyGroups: 16, Parallelism: 2, Letters: []checkpoint.LetterCount{{Stored: 1}}, EventTime: &checkpoint.EventTime{Input: 2},
		Totals: &checkpoint.Totals{Incomplete: true}, Loads: checkpoint.Loads{{Ingress: "in"}}, PagedMaps: true,
		SavedLanes: []checkpoint.Lane{{ID: "lane"}}, Warnings: checkpoint.Warnings{{Checkpoint: 3}}, PausedRuns: new(int64(4)),
	}
	golden(t, "savepoint-v2", describe(t, &checkpoint.MemoryStorage{}, m))
}

func TestASavepointWithErasuresHasFormat3AndACopyOfThem(t *testing.T) {
	storage, other := &checkpoint.MemoryStorage{}, &checkpoint.MemoryStorage{}
	ledger, err := checkpoint.CreateSegment(t.Context(), storage, "jobs/ab12/work/1-1-1", 0, [][]byte{[]byte("hashes")})
	if err != nil {
		t.Fatal(err)
	}
	b := describe(t, storage, &checkpoint.Manifest{Number: 7, KeyGroups: 16, Restored: 5, Erasures: []checkpoint.FileRef{ledger}})
	golden(t, "savepoint-v3", b)
	if _, _, err := checkpoint.OpenText("weir-savepoint", 2, b); !errors.Is(err, checkpoint.ErrNewer) {
		t.Errorf("a reader of format 2 gets %v", err)
	}

	s, err := checkpoint.CopySavepoint(t.Context(), storage, other, "s")
	if err != nil {
		t.Fatal(err)
	}
	m := s.Manifest()
	hashes, err := checkpoint.ReadSegment(t.Context(), other, &checkpoint.Segment{File: m.Erasures[0]})
	if err != nil || !bytes.Equal(hashes, []byte("hashes")) || m.Restored != 5 {
		t.Errorf("the copy has the erasures %q and the restore %d; error %v", hashes, m.Restored, err)
	}
	other.Flip(m.Erasures[0].Name, 1)
	if err := s.Verify(t.Context(), other); !errors.Is(err, checkpoint.ErrDamaged) {
		t.Errorf("verifying damaged erasures gives %v", err)
	}
}

func TestASavepointWithUnusableFactsIsRefused(t *testing.T) {
	for facts, want := range map[string]string{
		`{"from-the-future":1}`:                "newer version of weir: it needs the feature from-the-future",
		`{"saved-erasures":1}`:                 "damaged: saved-erasures",
		`{"saved-erasures":[{"name":"../x"}]}`: "outside the savepoint directory",
	} {
		storage := &checkpoint.MemoryStorage{}
		storeDescription(t, storage, "savepoints/s/savepoint", `{"format":3,"keyGroups":1,"versions":[{}],"base":{"name":"a"},"tasks":{"name":"b"},"facts":`+facts+`}`, 3)
		if _, err := checkpoint.ReadSavepoint(t.Context(), storage, "s"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", facts, err, want)
		}
	}
}
