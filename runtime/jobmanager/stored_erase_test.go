package jobmanager_test

import (
	"bytes"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/erase"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAnErasureCoversEveryKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var waiting delayed.Entry
		waiting.SetWaiting(&functions.Message{Sender: functions.NoSender, Kind: functions.KindIngress, Time: 1000, Key: []byte("ann")}, nil)
		f.add("ann", functions.DelayedState, waiting.AppendKey(nil), string(waiting.AppendValue(nil)))
		saved, reader := f.save("all"), stored.NewReader(&f.dictionary, stored.Filter{})
		// split returns the keys with data other than markers, and the shared state.
		split := func(m *checkpoint.Manifest) (keys []string, shared int) {
			for _, raw := range f.read(m) {
				e := stored.Entry{Entry: raw}
				f.must(reader.Classify(&e))
				_, key := functions.UserAddress(e.Function, e.Owner)
				marker := bytes.Contains(e.Value, []byte("was erased")) && e.Expires > time.Now().UnixMilli()
				switch {
				case e.Regroup == stored.ByOwner && !marker, e.Kind == stored.DeadLetter && bytes.Contains(e.Key, []byte("/")):
					keys = append(keys, string(key))
				case e.Declared != nil && e.Declared.Shared():
					shared++
				}
			}
			return keys, shared
		}
		keys, shared := split(saved.Manifest)
		for _, key := range functions.CopyKeys(f.job.KeyGroups) {
			keys = append(keys, string(key))
		}
		files, eraser := &rewrite.Files{Storage: f.Storage, Prefix: "work/"}, erase.New(erase.Keys(functions.TypeName{}, append(keys, "k")), nil)
		var bases [][]checkpoint.FileRef
		for _, purge := range []bool{false, true, true} {
			edit := rewrite.Begin(files, new(*saved.Manifest), &f.dictionary, f.job)
			items, err := eraser.Apply(t.Context(), edit, purge)
			f.must(err)
			counts := map[string]int{}
			for item, n := range items {
				counts[item.Kind] += n
			}
			for _, kind := range stored.Kinds {
				if kind.Regroup == stored.ByOwner && counts[kind.Name] == 0 && (kind.ID < stored.FirstID || kind.ID > stored.LastID) {
					t.Errorf("no %s were erased", kind.Name)
				}
			}
			if purge { // the base itself must be clean
				edit.Manifest.Deltas = nil
			}
			if left, kept := split(edit.Manifest); len(left) > 0 || kept != shared || deadletter.Sum(edit.Manifest.Letters) != (checkpoint.LetterCount{}) {
				t.Errorf("purge %t left %q, %d of %d shared entries and %v", purge, left, kept, shared, edit.Manifest.Letters)
			}
			bases = append(bases, edit.Manifest.Bases)
		}
		if !reflect.DeepEqual(bases[1], bases[2]) {
			t.Errorf("purged checkpoints do not share their base: %v", bases)
		}
	})
}
