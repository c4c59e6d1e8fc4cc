package kafka

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func ofEveryKind() []*record {
	since := time.Unix(1_790_000_000, 0)
	return []*record{
		{kind: small, token: "AAAA", name: "jobs/ab12/manifest-0000000000000007", content: []byte("content")},
		{kind: large, token: "BBBB", name: "jobs/ab12/data/1", partition: 3, size: partBytes + 5, parts: []int64{300, 307}},
		{kind: deleted, token: "CCCC", name: "jobs/ab12/data/1", since: since, target: "BBBB"},
		{kind: begun, token: "DDDD", name: "jobs/ab12/data/2", partition: 8, reserved: 16, since: since},
		{kind: givenUp, token: "EEEE", name: "jobs/ab12/data/2", since: since, target: "DDDD"},
	}
}

func TestRecordsAreOfTheFormatOfVersion1(t *testing.T) {
	golden, err := os.ReadFile("testdata/records-v1")
	if err != nil {
		t.Fatal(err)
	}
	var written strings.Builder
	for _, r := range ofEveryKind() {
		fmt.Fprintf(&written, "%s %x\n", r.key(), r.encode())
		if got, err := decode(r.key(), r.encode()); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("%+v came back as %+v, error %v", r, got, err)
		}
	}
	if written.String() != string(golden) {
		t.Errorf("what is written is not the format of version 1 any more:\n%s\n%s", written.String(), golden)
	}
}

func TestWhatIsNoRecordIsRefused(t *testing.T) {
	for _, r := range ofEveryKind() {
		value := r.encode()
		value[0]++
		if _, err := decode(r.key(), value); !errors.Is(err, checkpoint.ErrNewer) {
			t.Errorf("%s of a later format: %v", r.key(), err)
		}
		if _, err := decode("part/AAAA/1", r.encode()); !errors.Is(err, checkpoint.ErrDamaged) {
			t.Errorf("%s under another key: %v", r.key(), err)
		}
	}
	r := ofEveryKind()[1]
	for length := range r.encode() {
		if _, err := decode(r.key(), r.encode()[:length]); !errors.Is(err, checkpoint.ErrDamaged) {
			t.Errorf("%d bytes of %s: %v", length, r.key(), err)
		}
	}
}

func FuzzRecord(f *testing.F) {
	for _, r := range ofEveryKind() {
		f.Add(r.key(), r.encode())
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		r, err := decode(key, value)
		if err != nil {
			if !errors.Is(err, checkpoint.ErrDamaged) && !errors.Is(err, checkpoint.ErrNewer) {
				t.Fatal(err)
			}
			return
		}
		if again, err := decode(r.key(), r.encode()); err != nil || !reflect.DeepEqual(again, r) {
			t.Fatalf("%+v came back as %+v, error %v", r, again, err)
		}
	})
}
