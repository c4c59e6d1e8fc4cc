package queue

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/buffers"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/sdk/abi"
)

// scripted returns the message for a word: a key of one letter, then an optional kind.
func scripted(word string) *functions.Message {
	kinds := map[string]functions.Kind{"?": functions.KindRequest, "*": functions.KindChange, "^": functions.KindMigrate}
	m := &functions.Message{Key: []byte(word[:1]), Kind: kinds[word[1:]], Value: []byte(word)}
	if word[1:] == "+" {
		m.Ext = functions.AppendExt(nil, tags.Link, []byte("link"))
	}
	if word[1:] == "~" {
		m.Ext = abi.AppendHeader(functions.AppendExt(nil, tags.Step, []byte("step")), abi.HeaderPart, "1")
	}
	return m
}

func TestExpediteMovesAwaitedMessages(t *testing.T) {
	hot := strings.Repeat("h ", movesPerKey)
	for name, c := range map[string]struct{ queued, want string }{
		"request":                   {"h h a?", "a? h h"},
		"earlier message of a key":  {"h a h a? a b?", "a a? b? h h a"},
		"step of a held request":    {"h a+", "a+ h"},
		"parts of streams":          {"h a~ b~ c~ d? e+", "a~ b~ d? e+ h c~"},
		"broadcast change":          {"h c* a? d*", "c* a? h d*"},
		"migration":                 {"h a? m^ b?", "a? h m^ b?"},
		"request for the hot key":   {hot + "h h? a?", hot + "a? h h?"},
		"backlog without a request": {"h a h", "h a h"},
	} {
		q := New(nil)
		for word := range strings.FieldsSeq(c.queued) {
			q.Append(scripted(word))
		}
		q.Expedite(passFuel)
		var got []string
		for q.Bytes() > 0 {
			got = append(got, string(mustNext(t, q).Value))
		}
		if !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func TestMessagesThatOvertakeDoNotCountTowardAMark(t *testing.T) {
	q := New(nil)
	q.Append(scripted("h"))
	q.Mark()
	q.Append(scripted("a?"))
	q.Append(scripted("b"))
	q.Expedite(passFuel)
	for _, want := range []bool{false, true} {
		if m := mustNext(t, q); q.ReachedMark() != want {
			t.Errorf("after %s, ReachedMark is not %t", m.Value, want)
		}
	}
}

func mustNext(t *testing.T, q *Queue) *functions.Message {
	t.Helper()
	var m functions.Message
	if ok, err := q.Next(&m); !ok || err != nil {
		t.Fatalf("no message with %d bytes queued: %v", q.Bytes(), err)
	}
	return &m
}

func TestRequestsDoNotStarveABacklog(t *testing.T) {
	q := New(nil)
	q.Append(scripted("h"))
	for turn := range uint64(4) {
		q.Append(scripted("a?"))
		q.Expedite((turn + 1) * passFuel)
		if string(mustNext(t, q).Key) == "h" {
			return
		}
	}
	t.Error("only requests ran")
}

func TestExpediteKeepsKeyOrderAndSnapshots(t *testing.T) {
	random, q := rand.New(rand.NewPCG(3, 4)), New(nil)
	var sent, ran [5]int
	var captured, copies [][]byte
	for step := int64(1); step < 30_000 || q.Bytes()+q.ParkedBytes() > 0; step++ {
		switch action := random.IntN(20); {
		case action < 7 && step < 30_000:
			key := random.IntN(len(sent))
			m := &functions.Message{Key: []byte{byte(key)}, Kind: functions.Kind(random.IntN(3)), Time: int64(sent[key]), Value: []byte(strconv.Itoa(key))}
			sent[key]++
			if action < 4 {
				q.Append(m)
				continue
			}
			frame := functions.AppendMessage(buffers.Take(0), m)
			q.AppendEncoded(frame)
			q.Own(frame)
		case action == 7:
			q.Release(step)
		case step%500 == 0:
			for _, part := range q.Capture() {
				captured, copies = append(captured, part.Run), append(copies, bytes.Clone(part.Run))
			}
		case action < 11:
			q.Expedite(uint64(step) * passFuel)
		case q.Bytes() > 0:
			switch m := mustNext(t, q); {
			case q.ParkIfBlocked(m):
			case random.IntN(30) == 0:
				q.Park(m, step+1)
			case m.Time != int64(ran[m.Key[0]]):
				t.Fatalf("step %d: key %d got message %d, want %d", step, m.Key[0], m.Time, ran[m.Key[0]])
			default:
				ran[m.Key[0]]++
			}
			q.Recycle()
		}
	}
	if intact := slices.EqualFunc(captured, copies, bytes.Equal); sent != ran || !intact {
		t.Errorf("sent %v, ran %v, snapshots intact: %t", sent, ran, intact)
	}
}
