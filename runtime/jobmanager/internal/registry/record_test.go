package registry

import (
	"errors"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func recorded() *Record {
	return &Record{
		Format: 1, Sequence: 3, Name: "counts", UID: "ab12", Desired: lifecycle.WantRunning, Current: 1,
		Versions: []Version{{
			Version:   wire.Version{Number: 1, Job: functions.Job{Name: "counts", Namespace: "default", KeyGroups: 128, Parallelism: 2}},
			CreatedAt: time.Date(2026, 11, 21, 10, 0, 0, 0, time.UTC),
		}},
	}
}

func TestEveryFlippedBitOfAJobRecordIsDetected(t *testing.T) {
	whole, err := recorded().Encode()
	if err != nil {
		t.Fatal(err)
	}
	if r, err := Decode(whole); err != nil || !reflect.DeepEqual(r, recorded()) {
		t.Fatalf("%+v, error %v", r, err)
	}
	for bit := range 8 * len(whole) {
		b := append([]byte(nil), whole...)
		b[bit/8] ^= 1 << (bit % 8)
		if _, err := Decode(b); !errors.Is(err, checkpoint.ErrDamaged) {
			t.Fatalf("bit %d flipped: error %v", bit, err)
		}
	}
	newer := checkpoint.SealText(recordWord, recordFormat+1, []byte("{}\n"))
	if _, err := Decode(newer); !errors.Is(err, checkpoint.ErrNewer) {
		t.Errorf("a later format: error %v", err)
	}
	golden, err := os.ReadFile("testdata/record-v1")
	if err != nil {
		t.Fatal(err)
	}
	if r, err := Decode(golden); err != nil || !reflect.DeepEqual(r, recorded()) {
		t.Errorf("the golden file is %+v, error %v", r, err)
	}
}

func FuzzRecord(f *testing.F) {
	b, err := recorded().Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := Decode(b); err != nil && !errors.Is(err, checkpoint.ErrDamaged) && !errors.Is(err, checkpoint.ErrNewer) {
			t.Fatal(err)
		}
	})
}
