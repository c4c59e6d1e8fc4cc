package coordinator

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

var start = time.Unix(1_000_000, 0)

// script feeds a coordinator events at times in ms and returns its actions as words.
type script struct {
	c   *Coordinator
	now time.Time
}

func newScript(interval time.Duration, workers ...string) *script {
	return &script{c: New(interval, 2, workers), now: start}
}

func (s *script) at(ms int, e Event) string {
	s.now = start.Add(time.Duration(ms) * time.Millisecond)
	var words []string
	for _, a := range s.c.Step(s.now, e) {
		words = append(words, s.word(a))
	}
	return strings.Join(words, " ")
}

func (s *script) word(a Action) string {
	switch a := a.(type) {
	case Trigger:
		return fmt.Sprintf("trigger:%d", a.ID)
	case Commit:
		return fmt.Sprintf("commit:%d", a.Epoch.ID)
	case Complete:
		return fmt.Sprintf("complete:%d", a.ID)
	case Abort:
		return fmt.Sprintf("abort:%d", a.ID)
	case Settle:
		return "settle"
	case GiveUp:
		return "giveUp"
	case Wake:
		return fmt.Sprintf("wake:%d", a.At.Sub(start).Milliseconds())
	}
	panic(fmt.Sprintf("%T", a))
}

func ack(worker string, n uint64, lanes ...string) Acked {
	a := &wire.Acknowledge{Trigger: n}
	for _, l := range lanes {
		a.Lanes = append(a.Lanes, wire.LaneOutput{ID: l, Output: true})
	}
	return Acked{Worker: worker, Ack: a}
}

func draining(drain wire.Drain, a Acked) Acked {
	a.Ack.Drain = drain
	return a
}

func refuse(worker string, n uint64) Acked {
	return Acked{Worker: worker, Ack: &wire.Acknowledge{Trigger: n, Error: "disk full"}}
}

type line struct {
	ms   int
	e    Event
	want string
}

var scripts = map[string]struct {
	interval time.Duration
	workers  []string
	lines    []line
}{
	"an urgent want is cut at once, a change within a second": {0, []string{"a"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, ack("a", 1), "commit:1"},
		{1, Committed{Number: 7}, "complete:1"},
		{5, Wanted{}, "wake:1005"},
		{1005, Ticked{}, "trigger:2"},
	}},
	"nothing is triggered while nothing changes": {10 * time.Millisecond, []string{"a"}, []line{
		{0, Ticked{}, ""},
		{500, Ticked{}, ""},
	}},
	"a fixed interval is kept": {10 * time.Millisecond, []string{"a"}, []line{
		{0, Wanted{}, "trigger:1"},
		{1, ack("a", 1), "commit:1"},
		{2, Committed{Number: 1}, "complete:1"},
		{3, Wanted{Urgent: true}, "wake:10"},
		{10, Ticked{}, "trigger:2"},
	}},
	"an epoch needs every worker, and a stale acknowledgement changes nothing": {0, []string{"a", "b"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, ack("a", 1), ""},
		{1, ack("a", 1), ""},
		{1, ack("b", 0), ""},
		{2, ack("b", 1), "commit:1"},
	}},
	"no epoch is cut while one is undecided or a lane owes two": {0, []string{"a"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, Wanted{Urgent: true}, ""},
		{2, ack("a", 1, "x", "y"), "commit:1"},
		{2, Committed{Number: 9}, "complete:1 trigger:2"},
		{3, Wanted{Urgent: true}, ""},
		{4, ack("a", 2, "x", "y"), "commit:2"},
		{4, Committed{Number: 10}, "complete:2"},
		{5, Published{Lane: "x", Number: 9}, ""},
		{6, Published{Lane: "y", Number: 8}, ""},
		{7, Published{Lane: "y", Number: 9}, "trigger:3"},
	}},
	"an epoch waits for the lanes that are to be drained, and for no others": {0, []string{"a", "b"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, Wanted{Urgent: true, Awaited: true}, ""},
		{2, draining(wire.DrainFirst, ack("a", 1, "x")), ""},
		{2, ack("b", 1, "y"), "commit:1"},
		{2, Committed{Number: 9}, "complete:1"},
		{3, Published{Lane: "x", Number: 9}, "trigger:2"},
		{4, Wanted{Urgent: true}, ""},
		{5, ack("a", 2, "x"), ""},
		{5, ack("b", 2), "commit:2"},
		{5, Committed{Number: 10}, "complete:2 trigger:3"},
	}},
	"an answer does not wait for little output": {0, []string{"a"}, []line{
		{0, Wanted{Urgent: true, Awaited: true}, "trigger:1"},
		{1, draining(wire.DrainUnlessAwaited, ack("a", 1, "x")), "commit:1"},
		{1, Committed{Number: 9}, "complete:1"},
		{2, Wanted{Urgent: true}, ""},
		{3, Wanted{Urgent: true, Awaited: true}, "trigger:2"},
	}},
	"an epoch that is asked for waits for no drain": {0, []string{"a"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, draining(wire.DrainFirst, ack("a", 1, "x")), "commit:1"},
		{1, Committed{Number: 9}, "complete:1"},
		{2, Asked{Request{Final: true}}, "trigger:2"},
	}},
	"a publication that the next manifest does not know of is settled": {0, []string{"a"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, ack("a", 1, "x"), "commit:1"},
		{1, Committed{Number: 9}, "complete:1"},
		{2, Wanted{Urgent: true}, "trigger:2"},
		{3, Acked{"a", &wire.Acknowledge{Trigger: 2, Lanes: []wire.LaneOutput{{ID: "x", Published: 8}}}}, "commit:2"},
		{4, Published{Lane: "x", Number: 9}, ""},
		{5, Committed{Number: 10}, "complete:2 wake:1002"},
		{1002, Ticked{}, "settle"},
	}},
	"publications are settled once the job is idle": {0, []string{"a"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, ack("a", 1, "x"), "commit:1"},
		{1, Committed{Number: 1}, "complete:1"},
		{2, Published{Lane: "x", Number: 1}, "wake:1000"},
		{1000, Ticked{}, "settle"},
		{1000, Settled{}, ""},
	}},
	"a failed epoch is tried again after a pause, and too many end the attempt": {0, []string{"a"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, refuse("a", 1), "abort:1 wake:100"},
		{2, ack("a", 1), "wake:100"},
		{100, Ticked{}, "trigger:2"},
		{101, refuse("a", 2), "abort:2 wake:300"},
	}},
	"an epoch that a worker does not answer for ends the attempt": {0, []string{"a", "b"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{5, ack("a", 1), ""},
		{599_999, Ticked{}, "wake:600000"},
		{600_000, Ticked{}, "giveUp"},
		{600_001, ack("b", 1), ""},
	}},
	"a final epoch is the last": {0, []string{"a"}, []line{
		{0, Asked{Request{Final: true}}, "trigger:1"},
		{1, ack("a", 1, "x"), "commit:1"},
		{1, Committed{Number: 1}, "complete:1"},
		{2, Wanted{Urgent: true}, ""},
		{3, Published{Lane: "x", Number: 1}, ""},
	}},
	"a cancel while an epoch is open is not undone by its commit": {0, []string{"a"}, []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, ack("a", 1, "x"), "commit:1"},
		{1, Committed{Number: 9}, "complete:1"},
		{2, Wanted{Urgent: true}, "trigger:2"},
		{3, Wanted{Urgent: true}, ""},
		{4, Cancelled{}, ""},
		{5, ack("a", 2, "x"), "commit:2"},
		{5, Committed{Number: 10}, "complete:2"},
		{6, Published{Lane: "x", Number: 9}, ""},
		{7, Published{Lane: "x", Number: 10}, ""},
	}},
	"a final epoch that fails ends the attempt": {0, []string{"a"}, []line{
		{0, Asked{Request{Final: true}}, "trigger:1"},
		{1, refuse("a", 1), "giveUp"},
	}},
}

func TestCoordinatorScripts(t *testing.T) {
	for name, sc := range scripts {
		t.Run(name, func(t *testing.T) {
			s := newScript(sc.interval, sc.workers...)
			for i, l := range sc.lines {
				if got := s.at(l.ms, l.e); got != l.want {
					t.Fatalf("line %d, at %d ms, %+v: got %q, want %q", i, l.ms, l.e, got, l.want)
				}
			}
		})
	}
}

// TestCoordinatorNeverHasTwoEpochs drives it at random: whatever comes, at most one epoch is
// undecided, triggers rise, and none is cut while a lane owes two.
func TestCoordinatorNeverHasTwoEpochs(t *testing.T) {
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 1))
		s := newScript(time.Duration(rng.IntN(2))*10*time.Millisecond, "a", "b")
		var open, last, number uint64
		owes := map[string][]uint64{}
		var feed func(e Event)
		handle := func(actions []Action) {
			for _, a := range actions {
				switch a := a.(type) {
				case Trigger:
					if open != 0 || a.ID <= last || len(owes["lane-a"]) > 1 || len(owes["lane-b"]) > 1 {
						t.Fatalf("seed %d: trigger %d while %d is open, last %d, owed %v", seed, a.ID, open, last, owes)
					}
					open, last = a.ID, a.ID
				case Commit:
					if a.Epoch.ID != open || len(a.Epoch.Acks) != 2 {
						t.Fatalf("seed %d: commit %d of %d with %d acknowledgements", seed, a.Epoch.ID, open, len(a.Epoch.Acks))
					}
					number++
					for _, k := range a.Epoch.Acks {
						for _, l := range k.Lanes {
							owes[l.ID] = append(owes[l.ID], number)
						}
					}
					feed(Committed{Number: number})
				case Complete, Abort:
					open = 0
				}
			}
		}
		feed = func(e Event) { handle(s.c.Step(s.now, e)) }
		for range 200 {
			s.now = s.now.Add(time.Duration(rng.IntN(300)) * time.Millisecond)
			worker := string(rune('a' + rng.IntN(2)))
			switch rng.IntN(7) {
			case 0, 1:
				feed(Wanted{Urgent: rng.IntN(2) == 0, Lone: rng.IntN(2) == 0})
			case 2, 3:
				feed(ack(worker, last-uint64(rng.IntN(2)), "lane-"+worker))
			case 4:
				feed(refuse(worker, last-uint64(rng.IntN(2))))
			case 5:
				lane := "lane-" + worker
				if len(owes[lane]) > 0 {
					n := owes[lane][0]
					owes[lane] = owes[lane][1:]
					feed(Published{Lane: lane, Number: n})
				}
			case 6:
				feed(Ticked{})
			}
			if s.c.ended {
				break
			}
		}
	}
}

func TestACoordinatorGoesOnWhereAnotherWas(t *testing.T) {
	now := time.Unix(1000, 0)
	c := New(0, 2, []string{"w"})
	c.Resume(now, &checkpoint.Manifest{Lanes: []checkpoint.Lane{
		{ID: "owes", Outboxes: []checkpoint.Outbox{{Number: 7}, {Number: 8}}},
		{ID: "has published", Outboxes: []checkpoint.Outbox{{Number: 8}}},
		{ID: "of a task that is no more", Outboxes: []checkpoint.Outbox{{Number: 8}}},
	}}, map[string]uint64{"owes": 6, "has published": 8}, 41)
	if got := c.Step(now, Wanted{Urgent: true}); len(got) != 0 {
		t.Fatalf("an epoch is cut although two outboxes of a lane are owed: %+v", got)
	}
	got := c.Step(now, Published{Lane: "owes", Number: 7})
	if len(got) != 1 || got[0].(Trigger).ID != 42 {
		t.Fatalf("%+v, want trigger 42", got)
	}
	c.Step(now, Acked{Worker: "w", Ack: &wire.Acknowledge{Trigger: 42, Lanes: []wire.LaneOutput{{ID: "owes", Published: 7}, {ID: "has published", Published: 8}}}})
	c.Step(now, Committed{Number: 9})
	got = c.Step(now.Add(settleAfter), Published{Lane: "owes", Number: 8})
	if len(got) != 1 || got[0] != (Settle{}) {
		t.Errorf("when everything is out: %+v", got)
	}
}
