package stored

import (
	"errors"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/statestore"
)

var dictionary = &functions.Dictionary{Functions: make([]functions.TypeName, 1), States: make([]functions.StateKey, 1)}

func blockOf(e statestore.Entry) []byte {
	w := statestore.NewBlockWriter(0, nil)
	w.Add(&e)
	return w.Bytes()
}

// A deletion has no value that would show its kind.
func TestFilteringBeforeAMergeKeepsDeletions(t *testing.T) {
	d := delayed.Entry{Token: []byte("t"), Message: functions.Message{SenderKey: []byte("ann"), Ext: functions.AppendExt(nil, functions.TagCall, []byte("{}"))}}
	call := blockOf(statestore.Entry{State: ServiceCall.ID, Key: d.AppendKey(nil), Value: d.AppendValue(nil), Present: true})
	deletion := blockOf(statestore.Entry{State: ServiceCall.ID, Key: d.AppendKey(nil)})
	for want, blocks := range [][][]byte{{call, deletion}, {deletion, call}} {
		r, got := NewReader(dictionary, Filter{Kinds: []*Kind{ServiceCall}, Owner: []byte("ann")}), 0
		block, err := new(statestore.Folder).Pick(0, r.Wanted, blocks...)
		err = errors.Join(err, r.Read(block, Each(func(*Entry) error { got++; return nil })))
		if err != nil || got != want {
			t.Errorf("got %d calls, %v; want %d", got, err, want)
		}
	}
}

func TestRegisterRefusesAnIDThatIsNotFree(t *testing.T) {
	defer func(before []*Kind) { Kinds = before }(Kinds)
	register := func(id uint16) (refusal any) {
		defer func() { refusal = recover() }()
		Register(Kind{Name: "test", ID: id, Owner: SplitKey, Table: holds, Decode: decodeHold})
		return nil
	}
	for i, id := range []uint16{FirstID, FirstID, FirstID - 1, items + FirstID} {
		if refusal := register(id); (refusal == nil) != (i == 0) {
			t.Errorf("registration %d, of ID %#x: %v", i, id, refusal)
		}
	}
}

func TestADictionaryEndsAtTheLowestIDOfAKind(t *testing.T) {
	defer func(all []*Kind) { Kinds = all }(Kinds)
	for _, lowest := range []uint16{DeadLetter.ID, LastID, FirstID} {
		Kinds = []*Kind{Value, Item, Timer, {ID: lowest}}
		for _, states := range []uint16{lowest, lowest + 1} {
			if err := Room(functions.Dictionary{States: make([]functions.StateKey, states)}, &functions.Job{}); (err == nil) != (states == lowest) {
				t.Errorf("%d states with the ID %d in use: %v", states, lowest, err)
			}
		}
	}
}

func TestFieldsMustFitTheColumns(t *testing.T) {
	for _, fields := range [][]any{{}, {"too few"}, {"", uint8(1), nil, nil}} {
		e := Entry{Kind: &Kind{Table: holds, Decode: func(*Entry, int64) ([]any, error) { return fields, nil }}}
		if _, err := e.Fields(0); !errors.Is(err, errFields) {
			t.Errorf("%v: %v", fields, err)
		}
	}
}

func FuzzAnEntryIsReadOrReported(f *testing.F) {
	for _, k := range Kinds {
		f.Add(k.ID, []byte{}, []byte{})
		f.Add(k.ID, Key(0, []byte("ann"), []byte{0}), make([]byte, 10))
		f.Add(k.ID+1, Key(9, nil, nil), []byte("[]"))
	}
	f.Fuzz(func(t *testing.T, id uint16, key, value []byte) {
		raw := statestore.Entry{State: id, Key: key, Value: value, Present: true}
		r, read := NewReader(dictionary, Filter{}), false
		err := r.Read(blockOf(raw), Each(func(e *Entry) error {
			read = true
			if e.Kind.Decode != nil {
				_, _ = e.Fields(0) // it must not panic
			}
			return nil
		}))
		if !r.Wanted(&raw) || !read && err == nil {
			t.Error("the entry was skipped")
		}
	})
}
