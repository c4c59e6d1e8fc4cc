package erased

import (
	"bytes"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Never regenerate the file: a new format adds another.
func TestGoldenLedger(t *testing.T) {
	want := &Ledger{uid: "uid"}
	want.Add(&Erasure{Checkpoint: 7, Time: time.Unix(1e9, 0).UTC(), Function: "shop/user", Restored: 3, MoreLetters: true,
		Positions: []router.Position{{Partition: router.Partition{Ingress: "in", Topic: "users", ID: 1}, Offset: 40}},
		Letters:   []deadletter.Ref{{Place: deadletter.Topic, Group: 2, Number: 5}}}, "ann", "\xff")
	want.Add(&Erasure{Checkpoint: 9}, "bob")
	var file bytes.Buffer
	w, ref := checkpoint.NewWriter(&file), checkpoint.FileRef{Name: "ledger"}
	if want.Write(w) != nil || w.Close(&ref) != nil {
		t.Fatal("cannot encode the ledger")
	}
	golden, err := os.ReadFile("testdata/ledger-v1")
	if err != nil {
		t.Fatal(err)
	}
	got, err := Read(t.Context(), nil, &checkpoint.Manifest{UID: "uid", Erasures: []checkpoint.FileRef{ref}, Inline: map[string][]byte{ref.Name: golden}})
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	for _, test := range []struct {
		function, key string
		at            uint64
		erased        bool
	}{{"user", "ann", 6, true}, {"user", "ann", 7, false}, {"cart", "ann", 6, false}, {"cart", "bob", 8, true}, {"*", "user/\xff", 6, true}} {
		if got.After(test.at).Has(functions.TypeName{Namespace: "shop", Name: test.function}, []byte(test.key)) != test.erased {
			t.Errorf("want %+v", test)
		}
	}
}

func TestGoldenInheritedLedger(t *testing.T) {
	l := &Ledger{uid: "first"}
	l.Add(&Erasure{Checkpoint: 7, Restored: 3}, "ann")
	l.Add(&Erasure{Checkpoint: 9, Restored: 5}, "bob")
	restored := l.Inherit(5)
	var file bytes.Buffer
	w, ref := checkpoint.NewWriter(&file), checkpoint.FileRef{Name: "ledger"}
	if l.After(0).Write(w) != nil || w.Close(&ref) != nil {
		t.Fatal("cannot encode the ledger")
	}
	golden, err := os.ReadFile("testdata/ledger-v1-inherited")
	if err != nil {
		t.Fatal(err)
	}
	got, err := Read(t.Context(), nil, &checkpoint.Manifest{UID: "second", Erasures: []checkpoint.FileRef{ref}, Inline: map[string][]byte{ref.Name: golden}})
	if err != nil || !got.Has(functions.TypeName{}, []byte("ann")) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if ann, bob := got.Erasures[0], got.Erasures[1]; restored != InheritedRestore || ann.Restored == restored || bob.Restored != restored {
		t.Errorf("the restores are %d, %d and %d, but one happened only between ann and bob", ann.Restored, bob.Restored, restored)
	}
}

func TestTrimKeepsHashesAndWhatARestoreNeeds(t *testing.T) {
	for _, test := range []struct {
		oldest, restored uint64
		details          int
	}{{6, 3, 2}, {7, 4, 2}, {7, 3, 0}} {
		l, e := new(Ledger), &Erasure{Checkpoint: 7, Restored: 3, Positions: make([]router.Position, 1), Letters: make([]deadletter.Ref, 1)}
		l.Add(e, "ann")
		l.Trim(test.oldest, test.restored)
		if len(e.Positions)+len(e.Letters) != test.details || !l.After(0).Has(functions.TypeName{}, []byte("ann")) {
			t.Errorf("%+v leaves %+v", test, e)
		}
	}
}
