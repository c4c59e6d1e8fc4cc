package kafkaio

import (
	"bytes"
	"runtime"
	"testing"
	"weak"
)

func TestAnAnswerStaysUntilTheNextPollAndThenGoes(t *testing.T) {
	in, src := single(t)
	s := stored{records: plainRecords(200, 1, 500)}
	p := fetchOf(t, s)
	room := in.bypass.Buffer(len(p.RecordBatches))
	p.RecordBatches = (*room)[:copy(*room, p.RecordBatches)]
	if err := offer(in, src, p); err != nil {
		t.Fatal(err)
	}
	in.queue[0].room = room
	answer := weak.Make(&(*room)[0])
	in.Poll(150)
	last := in.Poll(150).Records[49].Value
	before := bytes.Clone(last)
	other := in.bypass.Buffer(len(*room))
	if copy(*other, bytes.Repeat([]byte("?"), len(*other))); !bytes.Equal(last, before) {
		t.Error("the next answer is read over the last records that were handed out")
	}
	if in.Poll(150) != nil {
		t.Fatal("there are more records")
	}
	runtime.GC()
	if runtime.GC(); answer.Value() != nil {
		t.Error("an ingress with nothing to do keeps its last answer")
	}
	runtime.KeepAlive(in)
}
