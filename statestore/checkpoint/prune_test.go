package checkpoint_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestCreateDuringPruneStoresEverythingOrFails(t *testing.T) {
	root := t.TempDir()
	storage, source := checkpoint.DirectoryAsItIs(root), strings.NewReader("content")
	if err := os.Mkdir(filepath.Join(root, "a"), 0o700); err != nil {
		t.Fatal(err)
	}
	err := storage.Create(t.Context(), "a/file", func(w io.Writer) error {
		if source.Len() > 0 {
			checkpoint.Prune(storage, "a/")
		}
		_, err := io.Copy(w, source)
		return err
	})
	if got, _ := os.ReadFile(filepath.Join(root, "a", "file")); err == nil && string(got) != "content" {
		t.Errorf("Create succeeded and stored %q", got)
	}
}

func TestDeletedSavepointLeavesNoDirectory(t *testing.T) {
	root := t.TempDir()
	storage, savepoint := checkpoint.DirectoryAsItIs(root), &checkpoint.Savepoint{Name: "nightly"}
	if err := storage.Create(t.Context(), savepoint.Directory()+"data/1", func(io.Writer) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if err := savepoint.Delete(t.Context(), storage); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(filepath.Join(root, "*", "*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
