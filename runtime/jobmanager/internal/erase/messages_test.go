package erase

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestSpilledMessagesKeepTheirOrder(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, files := t.Context(), &rewrite.Files{Storage: &checkpoint.MemoryStorage{}}
	var segments []checkpoint.Segment
	for _, keys := range []string{"-axb", "-cd", "-xx", "xe"} { // the first of each is processed
		var run []byte
		for _, key := range []byte(keys) {
			run = functions.AppendMessage(run, &functions.Message{Key: []byte{key}})
		}
		ref, err := checkpoint.CreateSegment(ctx, files.Storage, files.NextName(), 0, [][]byte{run})
		must(err)
		segments = append(segments, checkpoint.Segment{File: ref, Taken: functions.MessageHeader + 1, To: 1})
	}
	body, err := checkpoint.EncodeSegments(segments)
	must(err)
	snapshot, err := files.Create(ctx, func(w *checkpoint.Writer) error { return w.Section(checkpoint.KindReferences, 0, 0, "mailbox", body) })
	must(err)
	m := &checkpoint.Manifest{KeyGroups: 1, Snapshots: []checkpoint.FileRef{snapshot}}
	edit := rewrite.Begin(files, m, &functions.Dictionary{Functions: make([]functions.TypeName, 1)}, nil)
	counts, err := New(Keys(functions.TypeName{}, []string{"x"}), nil).Apply(ctx, edit, true)
	must(err)

	file, err := checkpoint.OpenSnapshot(ctx, files.Storage, m.Snapshots[0])
	must(err)
	body, err = file.Read(file.Sections()[0])
	must(err)
	kept, err := file.Segments(body)
	must(err)
	var got []byte
	for _, s := range kept {
		run, err := checkpoint.ReadSegment(ctx, files.Storage, &s)
		must(err)
		must(eachMessage(run, func(m *functions.Message) error { got = append(got, m.Key...); return nil }))
	}
	if string(got) != "abcde" || counts[Item{Address{edit.Dictionary.Functions[0], "x"}, "queued messages"}] != 3 || m.Segments[1] != segments[1].File || m.Segments[2] == segments[3].File {
		t.Errorf("kept %s in %v, and removed %v", got, m.Segments, counts)
	}
}
