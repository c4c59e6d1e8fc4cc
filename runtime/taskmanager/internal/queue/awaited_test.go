package queue

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// sequences holds the number of each key's next message, which is stored as the message's time.
type sequences [50]int64

func (s *sequences) advance(t *testing.T, m *functions.Message) {
	t.Helper()
	if m.Time != s[m.Key[0]] {
		t.Fatalf("key %d got message %d, want %d", m.Key[0], m.Time, s[m.Key[0]])
	}
	s[m.Key[0]]++
}

// replay returns the sequences after the messages of a snapshot.
func (s sequences) replay(t *testing.T, storage checkpoint.Storage, parts []Part) sequences {
	for _, part := range parts {
		run := part.Run
		if part.Spilled() {
			var err error
			if run, err = checkpoint.ReadSegment(t.Context(), storage, new(part.Reference())); err != nil {
				t.Fatal(err)
			}
		}
		for len(run) > 0 {
			var m functions.Message
			n, err := functions.ParseMessage(run, &m)
			if err != nil {
				t.Fatal(err)
			}
			s.advance(t, &m)
			run = run[n:]
		}
	}
	return s
}

func TestRequestsInASpilledQueueKeepOrderSnapshotsAndLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memory, limit = 4 << 10, 8 << 10
		storage, events := &checkpoint.MemoryStorage{}, wire.NewInbox[*Event](nil)
		spiller := NewSpiller(storage, strconv.Itoa, func(error) {})
		go spiller.RunWrites(t.Context())
		go spiller.RunReads(t.Context())
		random, q := rand.New(rand.NewPCG(5, 6)), New(NewStore(spiller, NewLimits(memory, 0), 0, 1, 1, events.Put))
		var sent, ran sequences
		next := func(kind functions.Kind) *functions.Message {
			key := random.IntN(len(sent))
			sent[key]++
			return &functions.Message{Key: []byte{byte(key)}, Kind: kind, Time: sent[key] - 1}
		}
		most := 0
		for step := uint64(1); step < 20_000; step++ {
			var m functions.Message
			switch {
			case q.Bytes() == 0:
				for range random.IntN(1000) {
					q.AppendEncoded(functions.AppendMessage(nil, next(functions.KindIngress)))
				}
			case random.IntN(20) == 0:
				q.AppendAwaited(next(functions.KindRequest), limit)
			default:
				q.Expedite(step * passFuel)
				if ok, _ := q.Next(&m); ok {
					ran.advance(t, &m)
				}
			}
			q.Spill()
			synctest.Wait()
			for _, e := range events.Take(nil) {
				q.store.Handle(e)
			}
			if most = max(most, q.Ready()); step%100 == 0 && ran.replay(t, storage, q.Capture()) != sent {
				t.Fatalf("step %d: the snapshot lacks messages", step)
			}
		}
		if most < limit*3/4 || most > limit+2*memory {
			t.Errorf("up to %d bytes were in memory, want about %d", most, limit)
		}
	})
}
