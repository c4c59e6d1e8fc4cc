package inputlog

import (
	"io"
	"testing"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// Such a manifest has no Unfinished. Without the list, the next restore would skip the output of that work.
func TestTheUnfinishedWorkOfAReplayOfRelease060IsRead(t *testing.T) {
	storage, ref := &checkpoint.MemoryStorage{}, checkpoint.FileRef{Name: "description"}
	err := storage.Create(t.Context(), ref.Name, func(out io.Writer) error {
		w := checkpoint.NewWriter(out)
		if err := (&Replay{Unfinished: [][]byte{[]byte("call")}}).Write(w); err != nil {
			return err
		}
		return w.Close(&ref)
	})
	if err != nil {
		t.Fatal(err)
	}
	m := &checkpoint.Manifest{}
	m.Replay.Files = []checkpoint.FileRef{ref}
	if r, err := ReadLast(t.Context(), storage, m); err != nil || len(r.Unfinished) != 1 {
		t.Errorf("got %+v, %v", r, err)
	}
}
