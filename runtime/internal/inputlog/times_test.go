package inputlog

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// stored returns a checkpoint whose RunTimes is the file that write fills.
func stored(t *testing.T, write func(*checkpoint.Writer) error) ([]byte, checkpoint.Storage, *checkpoint.Manifest) {
	var file bytes.Buffer
	w, ref := checkpoint.NewWriter(&file), checkpoint.FileRef{Name: "times"}
	if err := errors.Join(write(w), w.Close(&ref)); err != nil {
		t.Fatal(err)
	}
	return file.Bytes(), checkpoint.WithInline(nil, map[string][]byte{ref.Name: file.Bytes()}), &checkpoint.Manifest{RunTimes: []checkpoint.FileRef{ref}}
}

func TestTimesKeepTheLowestValueOfEachKey(t *testing.T) {
	const runs = 3 * sectionBytes / timeBytes
	var b Buffer
	for _, offset := range []int64{2, 1, 3} {
		for run := range uint64(runs) {
			b.NoteTime(Subject{Run: run}.Key(Received, 0), int64(run)+offset)
		}
	}
	_, storage, m := stored(t, func(w *checkpoint.Writer) error { return b.Write(w, 7) })
	logged, err := ReadTimes(t.Context(), storage, m)
	_, storage, m = stored(t, logged.Write)
	times, unread := ReadTimes(t.Context(), storage, m)
	if err != nil || unread != nil || len(times.pairs) != runs {
		t.Fatalf("%d values (%v, %v), want %d", len(times.pairs), err, unread, runs)
	}
	for run := range uint64(runs) {
		s := Subject{Run: run}
		if got := times.Get(s.Key(Received, 0)); got != int64(run)+1 || times.Get(s.Key(Placed, 0)) != 0 || times.Get(s.Key(Received, 1)) != 0 {
			t.Fatalf("run %d has %d, or has a value under another key", run, got)
		}
	}
}

func TestTheFormatOfTimesStaysTheSame(t *testing.T) {
	var b Buffer
	for i, kind := range []TimeKind{Received, Placed, Delayed, Handled, LastTurn, Dropped} {
		b.NoteTime(Subject{Run: 1, Turn: 2}.Key(kind, 3), int64(i)-2)
	}
	file, _, _ := stored(t, func(w *checkpoint.Writer) error { return b.Write(w, 7) })
	if *update {
		if err := os.WriteFile("testdata/times-v1", file, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if golden, err := os.ReadFile("testdata/times-v1"); !bytes.Equal(golden, file) {
		t.Fatalf("the format has changed (%v)", err)
	}
}

func TestADelayAddsToTheMagnitudeOfAStamp(t *testing.T) {
	delayed := slices.Clip(AppendDelay(nil, 5))
	for want, ext := range map[int64][]byte{
		0: nil, -5: delayed, 105: AppendSent(delayed, 100), -8: AppendSent(delayed, -3), 200: WithSent(AppendSent(delayed, 100), 200),
		Detained: functions.AppendExt(AppendSent(nil, 100), tags.Redrive, []byte{1}),
	} {
		if got := SentIn(ext); got != want {
			t.Errorf("%x has the stamp %d, want %d", ext, got, want)
		}
	}
}
