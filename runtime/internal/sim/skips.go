package sim

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// The job "gazette" is the model of a restore that skips repeated output. Each of its runs publishes
// distinct words with their times, and has them stored. However often the job is restored, no word may be
// published twice, and each stored word must be published with its time.
//
// In release 1, every update fails halfway. Release 2 fixes
// that, and makes one more step at the start.
const (
	gazetteJob   = "gazette"
	gazetteTopic = "sim-gazette"
	deskType     = "gazette/desk"
	storyType    = "gazette/story"
	storyPrefix  = "story-"
	storyPause   = 2 * time.Second
)

// gazetteModel belongs to the scheduler's goroutine.
type gazetteModel struct {
	words  map[string][]string // by key, those that its input must cause in either release
	undoAt time.Time           // of the last request, which the next JobManager may still carry out
}

func gazette() *sideJob {
	return &sideJob{
		name: gazetteJob, namespace: "default", topic: gazetteTopic, target: deskType, committed: (*world).checkGazette,
		module: func(_ *world, release int) runtimetest.Module {
			guest := &guests.Guest{Body: func(r *guests.Run) abi.Record { return story(r, release > 1) }}
			return runtimetest.Module{{Type: deskType, States: []string{sideState}, Run: desk}, runtimetest.Workflow(storyType, guest.Activate)}
		},
		configure: func(_ *world, job *functions.Job) {
			job.Compatibility = functions.Release070
			job.Modules[0].Description.Features = []string{abi.FeatureOrderedWorkflows, abi.Edition3.Feature()}
			job.Services = []functions.Service{{ID: notaryID, URL: "http://notary.invalid", Timeout: time.Minute, Concurrency: 16, Retry: functions.Retry{Attempts: 1}}}
			job.RestorePoints = functions.RestorePoints{Every: time.Second, KeepFor: 1000 * time.Hour, KeepInput: true}
		},
		tend: func(w *world, ctx context.Context, jobs *jobmanager.Manager) error {
			return w.completeHeld(ctx, jobs, gazetteJob)
		},
	}
}

// desk stores "word WORD", and forwards "HANDLER VALUE" to the key's run.
func desk(c *runtimetest.Call) error {
	switch handler, value, _ := strings.Cut(string(c.Value), " "); handler {
	case "word":
		c.Set(0, fmt.Appendf(nil, "%s %s", c.States[0], value))
		c.Put(sideTopic, c.Key, []byte("stored-"+value))
	case "start":
		c.Send(storyType, c.Key, nil)
	default:
		c.Send(storyType+"#"+handler, c.Key, []byte(value))
	}
	return nil
}

// story calls the notary and sleeps twice. Meanwhile it handles the signal "note", and the updates "add"
// and "check", which first calls the notary.
func story(r *guests.Run, fixed bool) abi.Record {
	if len(r.Settings) == 0 {
		r.Write(guests.Command(abi.RecordSetting, abi.EditionSetting, "", "3"))
	}
	event := r.Start
	say := func(word string) {
		word = fmt.Sprint(word, "@", event.Time)
		emit := guests.Command(abi.RecordEmit, sideTopic, r.Key, word)
		emit.Aux = []byte(sideTopic)
		r.Step(emit)
		r.Step(guests.Command(abi.RecordSend, deskType, r.Key, "word "+word))
	}
	then := map[uint32]func(abi.Record){} // by step
	on := func(step abi.Record, next func(abi.Record)) { then[r.Step(step)] = next }
	call := func(name string, next func()) {
		on(guests.Command(abi.RecordRequest, notaryID, "/"+r.Key+"/"+name, ""), func(result abi.Record) {
			if result.Status == http.StatusOK {
				next()
			} else {
				say("unsigned-" + name)
			}
		})
	}
	finish := func(update abi.Record) {
		say("asked-" + string(update.Value))
		if fixed {
			say("fixed-" + string(update.Value))
		}
		r.Answer(update, !fixed)
	}
	if fixed {
		r.Step(guests.Wait("never"))
	}
	on(guests.Handle("note"), func(note abi.Record) { say("asked-" + string(note.Value)) })
	on(guests.Handle(abi.UpdatePrefix+"add"), finish)
	on(guests.Handle(abi.UpdatePrefix+"check"), func(update abi.Record) { call(string(update.Value), func() { finish(update) }) })
	say("opened")
	call("0", func() {
		say("signed")
		on(guests.Sleep(storyPause.Milliseconds()), func(abi.Record) {
			say("slept")
			on(guests.Sleep(storyPause.Milliseconds()), func(abi.Record) { say("asked-0") })
		})
	})
	for {
		event = r.Next(slices.Sorted(maps.Keys(then))...)
		then[event.Step](event)
	}
}

// writeStory starts a run, or sends one a signal or an update.
func (w *world) writeStory() {
	m := &w.gazette
	if m.words == nil {
		m.words = map[string][]string{}
	}
	key := fmt.Sprint(storyPrefix, w.random.IntN(min(len(m.words)+1, 3)))
	n, input := fmt.Sprint(len(m.words[key])), "start"
	if m.words[key] != nil {
		input = pick(w.random, "signal.note ", "update.add ", "update.check ") + n
	}
	m.words[key] = append(m.words[key], n)
	w.scheduler.note("%s gets %s", key, input)
	w.logs.produce(gazetteTopic, key, input)
}

func (w *world) fixGazette() bool {
	if c := w.sides.latest(gazetteJob); !w.established() || !w.idle() || len(c.values) == 0 {
		return false
	}
	w.wishFor("fix the gazette", func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, err := jobs.Deploy(ctx, w.sideSpec(w.sides.named(gazetteJob), 2), jobmanager.DeployOptions{})
		return err
	})
	return true
}

func (w *world) undoGazette() bool {
	if c := w.sides.latest(gazetteJob); !w.established() || !w.idle() || len(c.values) == 0 {
		return false
	}
	request := jobmanager.RestoreRequest{KeepCode: w.random.IntN(4) > 0}
	request.RepeatedOutput, w.gazette.undoAt = "skip", time.Now()
	w.undoToOldPoint(gazetteJob, request)
	return true
}

// gazetteOutput counts the published words of each key.
func (w *world) gazetteOutput() map[Record]int {
	counts := map[Record]int{}
	for _, record := range slices.Concat(w.records(sideTopic)...) {
		if strings.HasPrefix(record.Key, storyPrefix) {
			counts[record]++
		}
	}
	return counts
}

func (w *world) checkGazette(c, last *sideCommit) {
	if last != nil && c.Restored != last.Restored && !maps.Equal(c.values, last.values) {
		w.reach("restore that skips output")
	}
}

// gazetteComplete reports whether the stored words include the last one of each input, and are all published.
func (w *world) gazetteComplete() bool {
	c := w.sides.latest(gazetteJob)
	if c == nil || !w.idle() || time.Since(w.gazette.undoAt) < reviveAfter {
		return false
	}
	published := w.gazetteOutput()
	for key, inputs := range w.gazette.words {
		stored := strings.Fields(c.values[key])
		pending := func(n string) bool {
			return !slices.ContainsFunc(stored, func(word string) bool {
				return strings.HasPrefix(word, "asked-"+n+"@") || strings.HasPrefix(word, "unsigned-"+n+"@")
			})
		}
		lost := func(word string) bool {
			return !publishedNear(published, key, word) || !publishedNear(published, key, "stored-"+word)
		}
		if slices.ContainsFunc(inputs, pending) || slices.ContainsFunc(stored, lost) {
			return false
		}
	}
	return true
}

// publishedNear reports whether a word was published with about its time. A timer and a message from
// another key can swap if they first ran within half a second.
func publishedNear(published map[Record]int, key, word string) bool {
	split := func(word string) (string, int64) {
		name, millis, _ := strings.Cut(word, "@")
		at, _ := strconv.ParseInt(millis, 10, 64)
		return name, at
	}
	name, at := split(word)
	for record := range published {
		if other, otherAt := split(record.Value); record.Key == key && other == name && max(at-otherAt, otherAt-at) < 500 {
			return true
		}
	}
	return false
}

func (w *world) judgeGazette() {
	var repeated []string
	counts := map[Record]int{}
	for record, n := range w.gazetteOutput() {
		record.Value, _, _ = strings.Cut(record.Value, "@")
		if counts[record] += n; counts[record] > 1 {
			repeated = append(repeated, record.Key+" "+record.Value)
		}
	}
	if slices.Sort(repeated); len(repeated) > 0 {
		w.violate("undo", "the gazette has published %v again", repeated)
	}
}
