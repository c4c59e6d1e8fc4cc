package restore

import (
	"errors"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/memory"
)

var job = &functions.Job{KeyGroups: 2, Parallelism: 1}

func newState() *State {
	backend := memory.New(memory.Config{To: 2, Undo: true})
	return &State{Backend: backend, Timers: timers.New(0, 2, backend)}
}

func TestAlarmsWithTagsAreNotGivenToABackendWithout(t *testing.T) {
	k, to := Retain(1, job, nil, nil, nil), newState()
	k.Add(newState(), nil, true)
	if !k.give(0, to) {
		t.Error("a key group is not given to a backend with tags")
	}
	if to.Timers = timers.New(0, 2, nil); k.give(1, to) {
		t.Error("a key group is given to a backend that would never find its timers")
	}
}

func TestRetainedStateIsRolledBackToTheManifest(t *testing.T) {
	for file, want := range map[string]string{"1": "1", "2": "2", "another worker's": ""} {
		old, next := newState(), newState()
		entry := []statestore.Entry{{Key: []byte("k"), Hash: functions.Hash([]byte("k")), Present: true}}
		var sealed []*snapshot.Snapshot
		for epoch := uint64(1); epoch <= 3; epoch++ {
			entry[0].Value = strconv.AppendUint(nil, epoch, 10)
			if err := old.Write(entry); err != nil {
				t.Fatal(err)
			}
			if epoch < 3 { // the attempt ends during epoch 3
				sealed = append(sealed, &snapshot.Snapshot{Trigger: epoch, Delta: old.Seal()})
			}
		}
		k := Retain(1, job, []snapshot.Cut{{File: "2", Trigger: 2}, {File: "1", Trigger: 1}}, nil, nil)
		k.Add(old, sealed, true)
		r := Request{
			Job: job, Tasks: []*State{next}, Retained: k, Storage: &checkpoint.MemoryStorage{},
			Manifest: &checkpoint.Manifest{Snapshots: []checkpoint.FileRef{{Name: file}}},
		}
		if err := errors.Join(r.Run(t.Context()), next.Read(0, entry)); err != nil || string(entry[0].Value) != want {
			t.Errorf("from file %q: value %q, error %v; want %q", file, entry[0].Value, err, want)
		}
	}
}
