package integration_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// personal is the value that a purge must remove. Its length is a multiple of 3, for base64.
const personal = "ann@example.org"

var personType = functions.TypeName{Namespace: "t", Name: "person"}

func runPerson(c *runtimetest.Call) error {
	verb, text, _ := strings.Cut(string(c.Value), " ")
	switch verb {
	case "set":
		c.Set(0, []byte(text))
		c.SetEntry(0, "mail", []byte(text))
		c.Put("out", c.Key, []byte(text))
	case "later":
		c.SendLater("t/person", "ann", []byte("set "+text), 600_000, "t")
	case "pay":
		c.Send("t/person", text, []byte("set paid"))
	case "hold":
		c.Effect(abi.Op{Kind: abi.Hold, Topic: []byte("t")})
		return nil
	case "fail":
		return errors.New("failed")
	}
	c.Reply(c.States[0])
	return nil
}

type erasing struct{ flows }

func withPeople(t *testing.T, inline int, test func(*testing.T, erasing)) {
	synctest.Test(t, func(t *testing.T) {
		c := erasing{flows{runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead")), t}}
		module := append(scriptedModule(0), runtimetest.Function{Type: "t/person", States: []string{"mail:string", "tags:map[string]bytes"}, Run: runPerson})
		c.Modules["v1"], c.Modules["v2"], c.Modules["none"], c.Log, c.Inline = module, module, module[:1], io.Discard, inline
		c.Start()
		c.Ready()
		c.deploy("v1")
		test(t, c)
	})
}

func (c erasing) deploy(digest string) {
	job := c.job(digest, "t/person")
	job.Checkpoints.Retain, job.Modules[0].Retry = 100, functions.Retry{Attempts: 2, Backoff: time.Minute, MaxBackoff: time.Minute}
	job.Restart.Delay = time.Second
	c.Deploy(job)
}

// ask sends a request to "KEY[/IDEMPOTENCY-KEY]".
func (c erasing) ask(path, body, want string) {
	c.t.Helper()
	key, id, _ := strings.Cut(path, "/")
	a, err := c.Tasks.Dispatch(c.t.Context(), &router.Call{Namespace: "default", Type: "t/person", Key: []byte(key), Idempotency: id, Body: []byte(body), Async: want == "202"})
	if got := strings.TrimSpace(fmt.Sprintf("%d %s", a.Status, a.Body)); err != nil || got != want {
		c.t.Errorf("%s %q: got %s (%v, %v), want %s", path, body, got, a.Problem, err, want)
	}
}

func (c erasing) erase(r jobmanager.Erasure) jobmanager.ErasedKeys {
	c.t.Helper()
	if r.Keys == nil {
		r.Keys = []string{"ann"}
	}
	time.Sleep(time.Second) // on the synctest clock, like the others
	result, err := c.Jobs.Erase(c.t.Context(), "job", r)
	if err != nil {
		c.t.Fatal(err)
	}
	time.Sleep(time.Second)
	return result
}

// holding returns the stored files that have a text, as it is or in base64.
func (c erasing) holding(text string) (found []string) {
	synctest.Wait()
	names, err := c.Storage.List(c.t.Context(), "")
	for _, name := range names {
		file, err := c.Storage.Open(c.t.Context(), name)
		if err != nil {
			c.t.Fatal(err)
		}
		b, _ := io.ReadAll(io.NewSectionReader(file, 0, file.Size())) // from memory
		if bytes.Contains(b, []byte(text)) || bytes.Contains(b, base64.StdEncoding.AppendEncode(nil, []byte(text))) {
			found = append(found, name)
		}
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return found
}

func (c erasing) fill() {
	c.ask("bob", "set b", "200 b")
	c.ask("bob", "later "+personal, "200 b")
	c.ask("ann/1", "set "+personal, "200 "+personal)
	c.ask("ann/"+router.WebhookPrefix+"1", "later "+personal, "200 "+personal)
	c.ask("ann/2", "hold", "202")
	c.post("ann", "wait a "+personal, "202")
	c.Broker.Produce("in", "ann", []byte("fail "+personal))
	c.Broker.Produce("in", "ann", []byte("set "+personal))
	time.Sleep(time.Second)
	c.deploy("v2")
}

func TestAnErasedKeyStaysErased(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		c.fill()
		plan := c.erase(jobmanager.Erasure{Function: personType, DryRun: true})
		done := c.erase(jobmanager.Erasure{Function: personType})
		want := map[string]int{"values": 1, "collection roots": 1, "collection items": 1, "delayed messages": 1,
			"delayed messages from other keys": 1, "answers": 3, "held replies": 1, "queued messages": 2}
		if !maps.Equal(plan.Removed, want) || !maps.Equal(done.Removed, want) {
			t.Errorf("planned %v, removed %v", plan.Removed, done.Removed)
		}
		c.post("ann/status", "", "running")
		c.ask("ann/1", "set again", "410")
		c.ask("ann/2", "set again", "410")
		c.ask("ann/"+router.WebhookPrefix+"1", "set again", "202")
		for key, visible := range map[string]bool{"ann": false, "bob": true} {
			at := jobmanager.StateRead{At: strconv.FormatUint(done.Checkpoint-1, 10)}
			if _, err := c.Jobs.State(t.Context(), "job", personType, key, at); visible != (err == nil) {
				t.Errorf("%s before the erasure: %v", key, err)
			}
		}
		time.Sleep(11 * time.Minute)
		c.ask("ann", "", "200")
		c.crash()
		c.ask("ann", "", "200")
		c.ask("bob", "", "200 b")
		if again := c.erase(jobmanager.Erasure{Function: personType}); len(again.Removed) > 0 {
			t.Errorf("a second erasure removed %v", again.Removed)
		}
	})
}

func TestNothingWaitsForAnErasedKey(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		scripts := []string{"call t/flow ann wait a", "call t/f ann hold", "send t/person ann fail; call t/person ann", "call t/f d delegate"}
		for i, script := range scripts {
			c.post(strconv.Itoa(i), script, "202")
		}
		c.erase(jobmanager.Erasure{Keys: []string{"ann", "delegated"}})
		for i := range scripts {
			c.post(strconv.Itoa(i)+"/result", "", "[410=a key that this request reached was erased")
		}
		c.post("ann", "wait a", "409 workflow-cancelled the run was erased")
		c.post("ann/status", "", "cancelled")
		c.post("ann/query.q", "", "410 key-erased")
		c.repair("ann", jobmanager.Repair{Purge: true})
		c.post("ann", "emit", "200")
	})
}

func TestAPurgeLeavesNoByte(t *testing.T) {
	for _, inline := range []int{0, -1} {
		for _, before := range []string{"running", "stopped", "erased", "crashed"} {
			t.Run(fmt.Sprint(before, inline), func(t *testing.T) {
				withPeople(t, inline, func(t *testing.T, c erasing) {
					c.fill()
					switch before {
					case "erased":
						c.erase(jobmanager.Erasure{})
					case "stopped", "crashed":
						if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
							t.Fatal(err)
						}
					}
					if before == "crashed" {
						c.Crash()
						c.Start()
						c.Ready()
					}
					if len(c.holding(personal)) == 0 {
						t.Fatal("the search finds nothing")
					}
					done := c.erase(jobmanager.Erasure{Purge: true})
					c.Crash()
					c.Start()
					c.Ready()
					if left := c.holding(personal); len(left) > 0 || !done.Purged || done.Remaining[0].Kind == "output" {
						t.Errorf("%v remain after %+v", left, done)
					}
					c.deploy("v1")
					c.ask("ann/1", "set again", "410")
					c.ask("bob", "", "200 b")
				})
			})
		}
	}
}

func TestARepeatedRequestIsNotStoredAfterAPurge(t *testing.T) {
	for id, want := range map[string]string{"1": "410", "2": "410", router.WebhookPrefix + "1": "202"} {
		withPeople(t, 0, func(t *testing.T, c erasing) {
			c.fill()
			c.erase(jobmanager.Erasure{Purge: true})
			c.crash()
			c.Broker.Produce("in", "ann", []byte("fail")) // later messages stay queued until its retry
			time.Sleep(time.Second)
			time.AfterFunc(time.Second, func() { c.ask("bob", "set c", "200 c") }) // causes a checkpoint
			go c.ask("ann/"+id, "set "+personal, want)
			time.Sleep(2 * time.Second)
			if left := c.holding(personal); len(left) > 0 {
				t.Errorf("request %q is in %v", id, left)
			}
			c.ask("ann/new", "set new", "200 new")
		})
	}
}

func TestAnErasureNamesKeysWithoutData(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		c.fill()
		c.Broker.Produce("in", "queued", []byte("fail"))
		time.Sleep(time.Second)
		c.ask("bob", "set c", "200 c") // a plan reads the last checkpoint
		for _, dryRun := range []bool{true, false} {
			got := c.erase(jobmanager.Erasure{Keys: []string{"ann", "bob ", "queued"}, DryRun: dryRun, Purge: true})
			if got.NotFound != 1 || got.FirstNotFound[0].Key != "bob " {
				t.Errorf("dry run %t: %d not found: %q", dryRun, got.NotFound, got.FirstNotFound)
			}
		}
	})
}

func TestAPurgeCanBeRepeatedAfterACrash(t *testing.T) {
	for at, finished := int64(1), false; !finished; at += 7 {
		withPeople(t, 0, func(t *testing.T, c erasing) {
			c.fill()
			var steps atomic.Int64
			c.Fault(func(string, string) error {
				if steps.Add(1) >= at {
					return errors.New("power loss")
				}
				return nil
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := c.Jobs.Erase(ctx, "job", jobmanager.Erasure{Keys: []string{"ann"}, Purge: true})
			finished = err == nil || steps.Load() < at
			c.Crash()
			c.Fault(nil)
			c.Start()
			c.Ready()
			removed := c.erase(jobmanager.Erasure{Purge: true}).Removed
			if left := c.holding(personal); len(left) > 0 || len(removed) > 0 && removed["values"]+removed["workflow runs"] != 2 {
				t.Errorf("step %d: %v remain after removing %v", at, left, removed)
			}
			c.ask("bob", "", "200 b")
		})
	}
}

func TestAnErasureRemovesDeadLetters(t *testing.T) {
	for _, kafka := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			j := startLetters(t)
			c, job := erasing{flows{j.Cluster, t}}, j.withoutKafka(2)
			if kafka {
				job = j.Job("job", "v1", 2)
			}
			j.Deploy(job)
			j.Call("t/flaky", "ann", personal)
			j.Call("t/flaky", "bob", "")
			id := j.expect(2, 2)
			id = slices.DeleteFunc(id, func(l jobmanager.DeadLetterView) bool { return l.Key != "ann" })
			c.erase(jobmanager.Erasure{Purge: true})
			_, err := j.Jobs.Redrive(t.Context(), "job", []string{id[0].ID})
			if left := j.expect(1, 1); left[0].Key != "bob" || err == nil || len(c.holding(personal)) > 0 {
				t.Errorf("letters %v, redrive %v, files %v", left, err, c.holding(personal))
			}
			j.Call("t/flaky", "ann", "new")
			j.expect(2, 2)
		})
	}
}
