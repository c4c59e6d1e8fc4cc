package window

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

// These bytes are in checkpoints, so they must not change.
const (
	storedID    = "\x00\x00\x00\x00\x00\x00\x01\x02\x03"
	storedPane  = "\xe8\x03\x00\x00\x00\x00\x00\x00\x05\xac\x02\x02[7]"
	storedTimer = "\xfb\xd8\x04\x0e"
)

// lastWrite is a Store that only records a write.
type lastWrite struct {
	Store
	value []byte
}

func (s *lastWrite) Write(_ ID, value []byte) { s.value = value }

func encodePane(p *Pane) []byte {
	s := &lastWrite{}
	(&Operator{Spec: &abi.Windows{}, Store: s}).write(&Pane{}, p)
	return s.value
}

func TestStoredFormats(t *testing.T) {
	for want, got := range map[string][]byte{
		storedID:    ID{258, 3}.Append(nil),
		storedPane:  encodePane(&Pane{First: 1000, Last: 1005, Early: 300, Chunks: 2, Data: []byte("[7]")}),
		storedTimer: Timer{Cleanup, 300, 7}.Append(nil),
	} {
		if string(got) != want {
			t.Errorf("got %x, want %x", got, want)
		}
	}
}

func TestStoredFormatOfAKeptFiring(t *testing.T) {
	const message = `{"start":10,"end":30,"timing":1,"parts":[7]}`
	a := newAddress(t, abi.Windows{Kind: abi.WindowSession, Size: 20, Early: 5})
	a.op.Kept().Keep(5, []byte(message))
	var got []string
	for id, value := range a.writes {
		got = append(got, fmt.Sprintf("%x %x\n", id.Append(nil), value))
	}
	slices.Sort(got)
	if want, err := os.ReadFile("testdata/kept-v1.hex"); err != nil || strings.Join(got, "") != string(want) {
		t.Errorf("got %q, want %q, error %v", got, want, err)
	}
}

func TestStoredFormatOfAMark(t *testing.T) {
	mark := Mark{Stage: PassPreview, Obstacle: ByState, Hops: 3, From: 258, By: 7, Start: -2}
	got := mark.Append(nil)
	if want, err := os.ReadFile("testdata/mark-v1.hex"); err != nil || fmt.Sprintf("%x\n", got) != string(want) || ParseMark(got) != mark {
		t.Errorf("got %x, want %q, error %v", got, want, err)
	}
}

func FuzzStoredFormats(f *testing.F) {
	f.Add([]byte(storedPane))
	f.Add([]byte(storedTimer))
	f.Fuzz(func(t *testing.T, b []byte) {
		var p, q Pane
		if p.Parse(0, b); p.Exists {
			if q.Parse(0, encodePane(&p)); !reflect.DeepEqual(p, q) {
				t.Errorf("%+v became %+v", p, q)
			}
		}
		if mark := ParseMark(b); ParseMark(mark.Append(nil)) != mark {
			t.Errorf("%+v changes", mark)
		}
		if id, ok := ParseID(b); ok {
			if again, _ := ParseID(id.Append(nil)); again != id {
				t.Errorf("%+v became %+v", id, again)
			}
		}
		if timer, ok := ParseTimer(b); ok {
			if again, _ := ParseTimer(timer.Append(nil)); again != timer {
				t.Errorf("%+v became %+v", timer, again)
			}
		}
	})
}
