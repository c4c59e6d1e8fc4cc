package wasm_test

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
	"github.com/weir-run/weir/sdk/abi"
)

// The test compares the SDK's assembly (sdk/abi/pass_wasm.s) with its Go implementation, on valid
// and corrupt batches of any shape.
func TestAModuleAnswersAsItsTwinInGo(t *testing.T) {
	e := newEngine(t)
	ours := &fresh{t: t, m: load(t, e, build(t, "twin"), wasm.Limits{})}
	twin := &fresh{t: t, m: load(t, e, guesttest.Build(t, "./testdata/twin", "-tags=purego"), wasm.Limits{})}
	random := rand.New(rand.NewPCG(1, 2))
	whole, failed := 0, 0
	for n := range 400 {
		in := anyBatch(random)
		if n%4 == 3 {
			damage(random, in)
		}
		out, text := ours.call(in)
		outTwin, textTwin := twin.call(in)
		if !bytes.Equal(out, outTwin) || text != textTwin {
			t.Fatalf("batch %d: %x\n%x %s\nand its twin\n%x %s", n, in, out, text, outTwin, textTwin)
		}
		if text == "" {
			whole++
		} else {
			failed++
		}
	}
	if whole < 280 || failed < 20 {
		t.Errorf("%d batches were answered and %d refused: too few to tell", whole, failed)
	}
}

// fresh calls a module in an instance of its own.
type fresh struct {
	t *testing.T
	m *wasm.Module
}

func (r *fresh) call(in []byte) (out []byte, failure string) {
	i, err := r.m.NewInstance(r.t.Context(), nil, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	defer i.Close()
	for range 2 { // the second call sees the first one's leftovers
		if out, err = i.Call(in); err != nil {
			return out, err.Error()
		}
		out = slices.Clone(out)
	}
	return out, ""
}

// anyBatch is a batch of a few groups for the functions of testdata/twin.
func anyBatch(random *rand.Rand) []byte {
	states := []int{2, 3, 0}
	some := func(most int) []byte {
		b := make([]byte, random.IntN(most+1))
		for i := range b {
			b[i] = "0123456789d-"[random.IntN(12)]
		}
		return b
	}
	var b abi.Batch
	b.Reset(1, random.Uint64())
	f := 0
	for range random.IntN(8) {
		if random.IntN(3) == 0 { // consecutive groups of one function take the fast path
			f = random.IntN(len(states))
		}
		b.Group(uint16(f), append(some(20), 'k'))
		for range states[f] {
			switch value := binary.LittleEndian.AppendUint64(nil, random.Uint64N(1<<40)); random.IntN(8) {
			case 0:
				b.State(nil, false)
			case 1:
				b.State(some(20), true)
			default:
				b.State(value, true)
			}
		}
		for range 1 + random.IntN(4) {
			m := abi.Message{Kind: abi.KindIngress, Value: some(30)}
			if random.IntN(3) == 0 {
				m.Type, m.SenderType, m.SenderKey, m.Ext = some(9), some(9), some(9), some(9)
			}
			b.Message(&m)
		}
	}
	return b.Bytes()
}

// damage changes one byte, most often one of a header.
func damage(random *rand.Rand, in []byte) {
	at := random.IntN(len(in))
	if random.IntN(4) > 0 {
		at &^= 3
	}
	in[at] = byte(random.Uint32())
}
