package checkpoint_test

import (
	"errors"
	"syscall"
	"testing"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestASavepointThatIsFoundCompleteIsCalledSoOnlyWhenItsFolderIsSynced(t *testing.T) {
	storage, s := saved(t)
	storage.Fail = func(step, _ string) error {
		if step == "directory" {
			return syscall.EIO
		}
		return nil
	}
	if err := s.Fail(t.Context(), storage, "its last sync has failed"); errors.Is(err, checkpoint.ErrExists) || !errors.Is(err, syscall.EIO) {
		t.Errorf("while the disk syncs nothing: %v", err)
	}
	storage.Fail = nil
	if err := s.Fail(t.Context(), storage, "its last sync has failed"); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("when it does: %v", err)
	}
}
