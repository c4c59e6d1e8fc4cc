package integration_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
)

// published checks the words that bob's diary has published.
func (r *replayer) published(want string) {
	r.t.Helper()
	var got []byte
	for _, record := range r.Broker.Records("out") {
		if string(record.Key) == "bob" {
			got = append(got, record.Value...)
		}
	}
	r.counts("output", string(got), want)
}

// idleSteps makes steps that have no output.
func idleSteps(run *guests.Run, n int) {
	for range n {
		run.Step(guests.Wait("never"))
	}
}

// The run publishes "t" every minute, until a signal after the second time. The fix changes its step numbers.
func TestASleepFiresAtItsPlaceAfterAFixHasChangedOtherSteps(t *testing.T) {
	for name, steps := range map[string][2]int{"more steps": {0, 1}, "fewer steps": {2, 0}} {
		t.Run(name, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				var version atomic.Int32
				r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
					idleSteps(run, steps[version.Load()])
					for stop := run.Step(guests.Wait("stop")); run.Await(stop, run.Step(guests.Sleep(60_000))).Step != stop; {
						publish(run, "t")
					}
					publish(run, "s")
					return guests.Return("")
				}, nil)
				r.deploy("flow", 2)
				r.point = r.keep()
				r.write("bob", "flow")
				time.Sleep(150 * time.Second)
				r.write("bob", "flow#signal.stop")
				r.has("bob", "tts")
				version.Store(1)
				r.undo()
				r.has("bob", "tts")
				r.published("tts")
			})
		})
	}
}

// The run pays, and then publishes a digit after each of three sleeps. The restore follows the second.
func TestTheSleepsAfterAHeldCallPublishOnceWhateverTheirStepNumbers(t *testing.T) {
	for name, c := range map[string]struct {
		steps  [2]int
		signal string
	}{"new signal": {signal: "n"}, "fix with fewer steps": {steps: [2]int{2, 0}}} {
		t.Run(name, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				var version atomic.Int32
				r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
					idleSteps(run, c.steps[version.Load()])
					for note, pay := run.Step(guests.Handle("note")), run.Step(guests.Command(abi.RecordRequest, "pay", "/", "")); run.Next(note, pay).Step == note; {
						publish(run, "n")
					}
					for _, word := range []string{"1", "2", "3"} {
						run.Do(guests.Sleep(60_000))
						publish(run, word)
					}
					return guests.Return("")
				}, nil)
				r.deploy("flow", 2)
				r.point = r.keep()
				r.write("bob", "flow")
				time.Sleep(130 * time.Second)
				r.has("bob", "12")
				version.Store(1)
				r.undo()
				if c.signal != "" {
					r.write("bob", "flow#signal.note")
				}
				r.holds("bob:forgotten")
				r.decide("bob", replayplan.Complete)
				time.Sleep(5 * time.Minute)
				r.has("bob", c.signal+"123")
				r.published("12" + c.signal + "3")
			})
		})
	}
}

// Each update publishes "a", waits, has a bug, and publishes "b" after the fix. A signal publishes "n".
func TestAnUpdatePublishesWhatFollowsThePlaceOfItsFailure(t *testing.T) {
	for name, wait := range map[string]*abi.Record{
		"at once":        nil,
		"after a sleep":  new(guests.Sleep(100)),
		"after a call":   new(guests.Command(abi.RecordRequest, "pay", "/", "")),
		"after a signal": new(guests.Wait("go")),
	} {
		t.Run(name, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				var fixed atomic.Bool
				r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
					note, add := run.Step(guests.Handle("note")), run.Step(guests.Handle(abi.UpdatePrefix+"add"))
					for {
						event := run.Next(note, add)
						if event.Step == note {
							publish(run, "n")
							continue
						}
						publish(run, "a")
						if wait != nil {
							run.Do(*wait)
						}
						if fixed.Load() {
							publish(run, "b")
						}
						run.Answer(event, !fixed.Load())
					}
				}, nil)
				adjust := r.adjust
				r.adjust = func(job *functions.Job) {
					adjust(job)
					job.Services[0].RemembersKeys = 24 * time.Hour
				}
				r.deploy("flow", 1)
				r.point = r.keep()
				r.write("bob", "flow "+strings.Repeat("flow#update.add flow#signal.go flow#signal.note ", 2))
				r.has("bob", "anan")
				r.undo() // they fail again
				r.has("bob", "anan")
				r.published("anan")
				fixed.Store(true)
				for range 2 {
					r.undo()
					r.has("bob", "abnabn")
					r.published("ananbb")
				}
			})
		})
	}
}

func TestANewCancellationPublishesWhatTheRunDoesAfterAHeldCall(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
			pay := guests.Command(abi.RecordRequest, "pay", "/", "")
			pay.Flags = abi.FlagShielded
			run.Do(pay)
			publish(run, map[bool]string{false: "s", true: "u"}[run.Cancelled])
			return guests.Return("")
		}, nil)
		r.deploy("flow", 2)
		r.point = r.keep()
		r.write("bob", "flow")
		r.undo()
		r.write("bob", "flow#cancel")
		r.decide("bob", replayplan.Complete)
		r.has("bob", "u")
		r.published("su")
	})
}

// The update fails, and the body continues in its turn. The fixed update also begins a sleep.
func TestAFixedUpdatePublishesOnlyItsOwnSteps(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		var fixed atomic.Bool
		r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
			note, nap := run.Step(guests.Handle("note")), uint32(0)
			update := run.Do(guests.Handle(abi.UpdatePrefix + "add"))
			if fixed.Load() {
				publish(run, "f")
				nap = run.Step(guests.Sleep(60_000))
			}
			run.Answer(update, !fixed.Load())
			publish(run, "b")
			for {
				publish(run, map[bool]string{true: "n", false: "z"}[run.Next(note, nap).Step == note])
			}
		}, nil)
		r.compatibility(functions.Release070)
		r.deploy("flow", 1)
		r.point = r.keep()
		r.write("bob", "flow flow#update.add")
		time.Sleep(2 * time.Minute)
		r.write("bob", "flow#signal.note")
		fixed.Store(true)
		r.undo()
		r.has("bob", "fbzn")
		r.published("bnfz")
	})
}
