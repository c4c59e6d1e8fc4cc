package wire_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// meet exchanges a frame between an attempt's first two tasks, and fails if one is lost.
func meet(t *testing.T, number uint64, first, second *process) (ends []*wire.Exchange) {
	t.Helper()
	next := wire.Attempt{Job: attempt.Job, Attempt: number}
	places := []wire.Place{{Endpoint: first.endpoint.Name(), Address: first.address}, {Endpoint: second.endpoint.Name(), Address: second.address}}
	var tasks []*worker
	for _, p := range []*process{first, second} {
		x, own := join(t, p, next, places)
		ends, tasks = append(ends, x), append(tasks, own...)
	}
	for from, task := range tasks {
		task.out[1-from].Put(wire.AppendBarrier(nil, uint16(from), uint16(1-from), number, wire.Barrier{Trigger: number}))
	}
	for id, task := range tasks {
		select {
		case <-task.inbox.Ready():
			if got := task.inbox.Take(nil); len(got) != 1 {
				t.Errorf("%d frames arrived at task %d", len(got), id)
			}
		case err := <-ends[id].Broken():
			t.Fatalf("attempt %d, task %d: %v", number, id, err)
		case <-time.After(time.Minute): // fake time
			t.Fatalf("attempt %d: nothing arrives at task %d", number, id)
		}
	}
	return ends
}

// The JobManager has lost the first b and uses a second, but the first is alive and connected.
func TestFramesGoToTheProcessThatTasksArePlacedIn(t *testing.T) {
	for _, name := range []string{"a", "c"} { // the smaller name dials
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &streets{pipes: true}
				other, first := start(t, s, name, nil), start(t, s, "b", nil)
				meet(t, 1, other, first) // stays open: the first b is never told that it ended
				second := startAt(t, s, "b:2", "b", nil)
				ends := meet(t, 2, other, second)
				<-time.After(time.Minute) // fake time
				for _, x := range ends {
					select {
					case err := <-x.Broken():
						t.Errorf("the first is let in again: %v", err)
					default: // expected
					}
				}
				other.stop()
				first.stop()
				second.stop()
			})
		})
	}
}

// Successive JobManagers alternate between the first b and the second.
func TestAProcessThatWasReplacedIsLetInAgainWhenTasksArePlacedInIt(t *testing.T) {
	for _, name := range []string{"a", "c"} { // the smaller name dials
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &streets{pipes: true}
				other, first, second := start(t, s, name, nil), start(t, s, "b", nil), startAt(t, s, "b:2", "b", nil)
				for number, b := range []*process{first, second, first, second, first} {
					ends := meet(t, uint64(number+1), other, b) // earlier attempts stay open
					<-time.After(time.Minute)                   // fake time
					for _, x := range ends {
						select {
						case err := <-x.Broken():
							t.Errorf("attempt %d: its namesake is let in: %v", number+1, err)
						default: // expected
						}
					}
				}
				other.stop()
				first.stop()
				second.stop()
			})
		})
	}
}

func TestAPlaceThatCannotBeReachedIsSaidAlsoWhenAnotherOfItsNameIsConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := twoHosts(t, &streets{pipes: true})
		meet(t, 1, a, b)
		x, _ := join(t, a, wire.Attempt{Job: attempt.Job, Attempt: 2}, []wire.Place{{Endpoint: "a", Address: a.address}, {Endpoint: "b", Address: "b:2"}})
		select {
		case err := <-x.Broken():
			if !strings.Contains(err.Error(), "b at b:2 cannot be reached: connection refused") {
				t.Error(err)
			}
		case <-time.After(time.Minute): // fake time
			t.Error("nobody says it")
		}
		a.stop()
		b.stop()
	})
}

func TestProcessesMayComeBackAtOneAnothersAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &streets{pipes: true}
		a, b, c := start(t, s, "a", nil), startAt(t, s, "x:1", "b", nil), startAt(t, s, "y:1", "c", nil)
		meet(t, 1, a, b) // still open when the next attempt starts
		meet(t, 2, a, c)
		b.stop()
		c.stop()
		b, c = startAt(t, s, "y:1", "b", nil), startAt(t, s, "x:1", "c", nil)
		meet(t, 3, a, b)
		meet(t, 4, a, c)
		a.stop()
		b.stop()
		c.stop()
	})
}
