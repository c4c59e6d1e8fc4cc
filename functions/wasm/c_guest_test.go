package wasm_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/abi"
)

// guestInC is bench/count of tools/internal/bench/guest in C, without an SDK.
func guestInC(t testing.TB) []byte {
	t.Helper()
	b, err := os.ReadFile("../../tools/internal/bench/guest/c/count.wasm")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestAGuestInCAnswersAsOneOfTheGoSDK(t *testing.T) {
	e := newEngine(t)
	inC := instance(t, load(t, e, guestInC(t), wasm.Limits{}), nil)
	inGo := instance(t, load(t, e, build(t, "../../../tools/internal/bench/guest"), wasm.Limits{}), nil)
	record := func(bytes int) *abi.Message { return &abi.Message{Kind: abi.KindIngress, Value: make([]byte, bytes)} }
	var b abi.Batch
	b.Reset(1_700_000_000_000, 1)
	for _, group := range []struct {
		key      string
		messages []int
	}{{"a", []int{100}}, {"key of some length", []int{16, 17, 100}}, {"", []int{31, 32}}, {"short", []int{100, 3, 100}}, {"at once", []int{15}}} {
		b.Group(0, []byte(group.key))
		b.State(binary.LittleEndian.AppendUint64(nil, uint64(len(group.key))), len(group.key) != 1)
		for _, n := range group.messages {
			b.Message(record(n))
		}
	}
	for _, batch := range []*abi.Batch{&b, recordBatch(1), recordBatch(8), recordBatch(64)} {
		want, got := answers(t, inGo, batch), answers(t, inC, batch)
		if want != got {
			t.Errorf("in Go:\n%s\nin C:\n%s", want, got)
		}
	}
}

// answers returns a guest's result for a batch as text, without the messages of failures.
func answers(t *testing.T, i *wasm.Instance, b *abi.Batch) string {
	t.Helper()
	r := result(t, i, b)
	var text bytes.Buffer
	for r.Next() {
		code, _, failed := r.Failure()
		fmt.Fprintf(&text, "done %d, failed %v with %d\n", r.Done(), failed, code)
		var w abi.StateWrite
		for r.NextState(&w) {
			fmt.Fprintf(&text, "  %+v\n", w)
		}
		var op abi.Op
		for r.NextOp(&op) {
			fmt.Fprintf(&text, "  %+v\n", op)
		}
	}
	return text.String()
}

func TestAGuestInCKeepsTheLastRecordAndTellsItsCountWhenAsked(t *testing.T) {
	const hoard, keptBytes = 2, 91
	record := func(time, count uint64) []byte {
		return append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, time), count), bytes.Repeat([]byte{byte(time)}, 84)...)
	}
	var b abi.Batch
	b.Reset(1_700_000_000_000, 1)
	b.Group(hoard, []byte("a"))
	b.State(record(1, 5)[:keptBytes], true)
	for _, time := range []uint64{2, 0, 3} {
		b.Message(&abi.Message{Kind: abi.KindIngress, Value: record(time, 0)})
	}
	r := result(t, instance(t, load(t, newEngine(t), guestInC(t), wasm.Limits{}), nil), &b)
	var w abi.StateWrite
	var op abi.Op
	if !r.Next() || !r.NextState(&w) || !bytes.Equal(w.Value, record(3, 7)[:keptBytes]) {
		t.Errorf("the state is %x", w.Value)
	}
	if !r.NextOp(&op) || !bytes.Equal(op.Value, record(0, 6)) || r.NextOp(&op) {
		t.Errorf("the last record out is %x", op.Value)
	}
}
