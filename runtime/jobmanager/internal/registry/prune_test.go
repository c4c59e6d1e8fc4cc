package registry

import (
	"errors"
	"io"
	"path/filepath"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestDeletedJobLeavesNoDirectories(t *testing.T) {
	root := t.TempDir()
	storage := checkpoint.DirectoryAsItIs(root)
	err := storage.Recycle()
	for _, name := range []string{FilesPrefix("ab") + "manifests/1", eventlog.Prefix("ab") + "1", recordName("job", 1), FilesPrefix("other") + "1"} {
		err = errors.Join(err, storage.Create(t.Context(), name, func(io.Writer) error { return nil }))
	}
	if err := errors.Join(err, New(storage).Remove(t.Context(), (&Record{UID: "ab", Name: "job", Sequence: 1, Deleted: true}).Tombstone())); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(filepath.Join(root, "*", "*")); len(left) != 1 || filepath.Base(left[0]) != "other" {
		t.Errorf("got %v, want only the other job's directory", left)
	}
}
