package abi

import (
	"bytes"
	"slices"
	"testing"
)

// singles are results of one group each: with an op and a write, with one of them, and with neither.
func singles() (all [][]byte) {
	for shape := range 6 {
		var w Writer
		out := make([]byte, 256)
		w.Reset(out)
		w.Group()
		if kind := OpKind(shape % 3); kind != 0 {
			w.Op(&Op{Kind: kind, Target: []byte("a/b"), Key: []byte("key"), Value: []byte("a value")})
		}
		if w.Commit(); shape >= 3 {
			w.State(2, []byte("state"), false)
		}
		all = append(all, out[:w.Finish()])
	}
	return all
}

// agrees holds a group that passes for a Single against what reads all groups, and says whether it has passed.
func agrees(t *testing.T, out []byte) bool {
	n := checkSingle(out, resultHeader)
	if n == 0 {
		return false
	}
	if want, err := checkGroup(out, resultHeader, 1); n != want || err != nil {
		t.Fatalf("%x is a Single of %d bytes, and a group of %d: %v", out, n, want, err)
	}
	r := Result{out: out, groups: 1, next: resultHeader, single: 1}
	s, _ := r.Single()
	r.Next()
	var write StateWrite
	if r.NextState(&write) != s.Sets() || r.NextState(&write) || r.Done() != 1 || r.code != 0 {
		t.Fatalf("%x is no Single that sets a state, or none: %v", out, s.Sets())
	}
	if s.Sets() {
		if index, value := s.State(); index != write.Index || write.Delete || len(value) == 0 || !bytes.Equal(value, write.Value) {
			t.Fatalf("%x sets %d to %q, want %+v", out, index, value, write)
		}
	}
	var op Op
	if r.NextOp(&op); op.Kind != s.Kind() || op.Kind > Egress || r.Ops() != 0 || op.NoKey || op.NoValue || len(op.Topic)+len(op.Type)+len(op.Ext) > 0 {
		t.Fatalf("%x has an op of kind %d, want %+v", out, s.Kind(), op)
	}
	if op.Kind == 0 {
		return true
	}
	if both, key := s.KeyValue(); len(op.Value) == 0 || !bytes.Equal(s.Target(), op.Target) || !bytes.Equal(both[:key], op.Key) || !bytes.Equal(both[key:], op.Value) {
		t.Fatalf("%x has %q %q %q, want %+v", out, s.Target(), both[:key], both[key:], op)
	}
	return true
}

func TestASingleIsWhatAnyGroupWouldBeWhicheverByteChanges(t *testing.T) {
	for _, good := range singles() {
		if !agrees(t, good) {
			t.Errorf("%x is no Single", good)
		}
		for at := range good {
			agrees(t, good[:at:at])
			out := bytes.Clone(good)
			for value := range 256 {
				out[at] = byte(value)
				agrees(t, out)
			}
		}
	}
}

func TestSinglesAndOtherGroupsAreVisitedInTheirOrder(t *testing.T) {
	var w Writer
	out, counts := make([]byte, 8192), make([]int, 70)
	w.Reset(out)
	for i := range counts {
		w.Group()
		for counts[i] < 1+i%3/2 {
			w.Commit()
			counts[i]++
		}
		w.State(i, []byte("x"), false)
	}
	var r Result
	if err := r.Open(out[:w.Finish()], len(counts), counts); err != nil {
		t.Fatal(err)
	}
	for i := range counts {
		var write StateWrite
		s, single := r.Single()
		if single && i%2 == 0 {
			write.Index, _ = s.State()
			r.Pass([]Single{s})
		} else if r.Next() {
			r.NextState(&write)
		}
		if write.Index != i || single != (counts[i] == 1 && i < 64) {
			t.Fatalf("group %d sets state %d; a Single: %v", i, write.Index, single)
		}
	}
	if counts[0]++; r.Next() || r.Open(r.out, len(counts), counts) == nil {
		t.Error("there is one more group, or one of two messages may be done alone")
	}
}

// effect is what a Single does, but for key and values.
type effect struct {
	kind   OpKind
	target string
	state  int // -1: none
}

func TestARunEndsAtTheFirstGroupThatIsUnlikeOrTooLarge(t *testing.T) {
	const name = "abcdefghijklmnopqr"
	effects := []effect{{0, "", -1}, {0, "", 0}, {0, "", 1}, {Send, name[:3], 0}, {Egress, name[:3], -1}}
	for n := range len(name) {
		effects = append(effects, effect{Egress, name[:n+1], 0}, effect{Egress, name[:n] + "!", 0}, effect{Egress, "!" + name[1:n+1], 0})
	}
	for _, a := range effects {
		for _, b := range effects {
			r, want := resultOf(t, a, a, b, a), 2
			if a == b {
				want = 4
			}
			if run := r.Run(make([]Single, 9), 99, 999); len(run) != want {
				t.Fatalf("a run of %d with %v, and %v as the third", len(run), a, b)
			}
		}
	}
	a := effect{Send, "a/b", 0}
	const group = groupResult + opHeader + 8 + writeHeader + 8
	for _, c := range []struct{ room, payload, size, want int }{{2, 9, 999, 2}, {9, 1, 999, 0}, {9, 4, 999, 3}, {9, 9, 2 * group, 2}, {9, 9, 0, 1}} {
		r := resultOf(t, a, a, a, a)
		run := r.Run(make([]Single, c.room), c.payload, c.size)
		if r.Pass(run); len(run) != c.want || !r.Next() || r.group != resultHeader+c.want*group {
			t.Errorf("%+v: a run of %d, and the next group at %d", c, len(run), r.group)
		}
	}
}

// resultOf has a group for each effect. Keys differ, and the nth has a payload of n+1 bytes, from 1 on.
func resultOf(t *testing.T, effects ...effect) (r Result) {
	var w Writer
	out := make([]byte, 1024)
	w.Reset(out)
	for i, e := range effects {
		if w.Group(); e.kind != 0 {
			w.Op(&Op{Kind: e.kind, Target: []byte(e.target), Key: []byte{byte(i + 1)}, Value: bytes.Repeat([]byte("v"), i+1)})
		}
		if w.Commit(); e.state >= 0 {
			w.State(e.state, []byte{byte(i)}, false)
		}
	}
	if err := r.Open(out[:w.Finish()], len(effects), slices.Repeat([]int{1}, len(effects))); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestABatchHasTheSameBytesWhenAGroupIsWrittenAtOnce(t *testing.T) {
	text := []byte("abcdefghijklmnopqrstuvwxyz")
	var got, want Batch
	for n := range 20 * 20 * 9 {
		key, state, rest := text[:n%20], text[1:][:n/20%20], n/400
		m := Message{Kind: KindSend, Time: 3, ID: uint64(n), Value: text[2:][:rest], Type: text[5:][:rest%5], SenderType: text[:rest%2*5], SenderKey: text[3:][:rest%3], Ext: text[4:][:rest%4*3]}
		got.Reset(1, 2)
		want.Reset(1, 2)
		for function := range uint16(2) {
			got.Single(function, key, state, &m)
			want.Group(function, key)
			want.State(state, true)
			want.Message(&m)
		}
		if !bytes.Equal(got.Bytes(), want.Bytes()) || !slices.Equal(got.Counts(), want.Counts()) {
			t.Fatalf("%x with %v messages, want %x with %v", got.Bytes(), got.Counts(), want.Bytes(), want.Counts())
		}
	}
}

func FuzzSingle(f *testing.F) {
	for _, out := range singles() {
		f.Add(out)
	}
	f.Fuzz(func(t *testing.T, out []byte) { agrees(t, out) })
}
