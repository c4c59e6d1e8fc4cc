package integration_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// feedTest replaces the modules with one whose read-only handler follows the collection that a state
// names. Each item goes to both lists.
func feedTest(t *testing.T, processes int, test func(*liveCluster)) {
	module := runtimetest.Module{{
		Type:    "t/note",
		States:  []string{"shown:string", "log:list[string]", "brief:list[string]", "tags:map[string]string"},
		Expires: map[string]*functions.Expiry{"brief": {After: functions.AfterWrite, Millis: 60_000}},
		Run: func(c *runtimetest.Call) error {
			switch verb, value, _ := strings.Cut(string(c.Value), " "); verb {
			case "add":
				c.SetEntry(0, "", []byte(value))
				c.SetEntry(1, "", []byte(value))
			case "drop":
				c.SetEntry(0, "", nil)
			case "show":
				c.Set(0, []byte(value))
			default:
				c.Effect(abi.Op{Kind: abi.Respond, Ext: abi.AppendHeader(nil, abi.HeaderFollow, "0"+string(c.States[0]))})
			}
			return nil
		},
	}}
	liveTest(t, processes, func(c *liveCluster) {
		c.Modules["v1"], c.Modules["v2"] = module, module
		if processes > 0 {
			c.AwaitTaskManagers()
		}
		c.Deploy(c.job("v1", 1))
		test(c)
	})
}

func TestFollowerSeesEveryKindOfChange(t *testing.T) {
	feedTest(t, 0, func(c *liveCluster) {
		f := c.follow(c.local(), "a/get")
		f.expect(`{"items":[]}`, promptly)
		for _, step := range []struct {
			command string
			after   time.Duration
			want    string
		}{
			{"add a", 0, `{"items":["a"]}`},
			{"show 2", 0, "failure invocation-failed"},
			{"show 2", 10 * time.Second, noEvent},
			{"add b", 0, noEvent},
			{"show 0", 0, `{"items":["b"]}`},
			{"show 1", 0, `{"reset":true,"items":["a","b"]}`},
			{"show 1", 50 * time.Second, `{"dropped":1,"items":[]}`},
			{"show 1", 11 * time.Second, `{"reset":true,"items":[]}`},
			{"show 0", 0, `{"reset":true,"items":["a","b"]}`},
			{"drop", 0, `{"dropped":1,"items":[]}`},
			{"add \xff", 0, "failure bad-item"},
			{"add c", time.Minute, noEvent},
			{"drop", 0, noEvent},
			{"drop", 0, `{"reset":true,"items":["c"]}`},
		} {
			c.t.Log(step)
			c.Call("t/note", "a", step.command)
			f.expect(step.want, step.after+promptly)
		}
		c.ok(c.Jobs.EditState(c.t.Context(), "job", functions.TypeName{Namespace: "t", Name: "note"}, "a", jobmanager.StateEdit{Delete: true}))
		f.expect(`{"reset":true,"items":[]}`, promptly)
	})
}

func TestFollowerNoticesAnotherHistory(t *testing.T) {
	feedTest(t, 0, func(c *liveCluster) {
		lastID := ""
		resume := func(want string, added ...string) {
			c.t.Helper()
			for _, item := range added {
				c.Call("t/note", "a", "add "+item)
			}
			f := c.follow(c.local(), "a/get", "Last-Event-ID", lastID)
			f.expect(want, 2*time.Second)
			f.leave()
			lastID = f.lastID()
		}
		resume(`{"items":["a"]}`, "a")
		point, err := c.Jobs.CreateRestorePoint(c.t.Context(), "job", "")
		c.ok(nil, err)
		c.Crash()
		c.Start()
		c.Ready()
		resume(`{"items":["b","c"]}`, "b", "c")
		c.ok(c.Jobs.Restore(c.t.Context(), "job", jobmanager.RestoreRequest{At: fmt.Sprint(point.Checkpoint)}))
		time.Sleep(time.Second)
		resume(`{"reset":true,"items":["a","B","c"]}`, "B", "c")
		c.ok(c.Jobs.Stop(c.t.Context(), "job"))
		c.ok(nil, c.Jobs.Delete(c.t.Context(), "job"))
		c.Deploy(c.job("v1", 1))
		resume(`{"reset":true,"items":["A","B","c","d"]}`, "A", "B", "c", "d")
	})
}

func TestFollowWithoutASubscription(t *testing.T) {
	feedTest(t, 0, func(c *liveCluster) {
		get := func() router.Answer {
			answer, err := c.local()(c.t.Context(), &router.Call{Namespace: "default", Type: "t/note", Key: []byte("a"), Handler: "get", ReadOnly: true})
			c.ok(nil, err)
			return answer
		}
		c.Call("t/note", "a", "add a")
		c.Call("t/note", "a", "add ")
		if got := get(); string(got.Body) != `["a",""]` {
			c.t.Errorf("GET returned %s, %v", got.Body, got.Problem)
		}
		if p := c.Call("t/note", "a", "follow").Problem; p == nil || !strings.Contains(p.Detail, "only a read-only handler") {
			c.t.Errorf("a write that follows: %v", p)
		}
		for range 12 {
			c.Call("t/note", "a", "add "+strings.Repeat("\x00", functions.MaxMessageBytes/128)) // 6 bytes each in JSON
		}
		if p := get().Problem; p == nil || p.Type != "result-too-large" {
			c.t.Errorf("GET of a long list: %v", p)
		}
	})
}

// The list keeps its last 100 items. Followers read only after each disturbance, so they are behind.
func TestFollowersGetEachItemOnceThroughACluster(t *testing.T) {
	feedTest(t, 3, func(c *liveCluster) {
		seen, written := map[*follower]int{}, 0
		for _, tasks := range append(c.Others, c.Tasks) {
			f := c.follow(tasks.Dispatch, "a/get")
			f.expect(`{"items":[]}`, time.Second)
			seen[f] = 0
		}
		for _, disturb := range []func(){
			c.Lead,
			func() { time.Sleep(20 * time.Second) }, // longer than a lease
			func() { c.ok(c.Jobs.Scale(c.t.Context(), "job", 5, jobmanager.DeployOptions{})) },
			func() { c.Deploy(c.job("v2", 5)) },
			func() { c.ok(c.Jobs.Restart(c.t.Context(), "job")) },
		} {
			for i := range 40 {
				written++
				c.Broker.Produce("in", "a", fmt.Append(nil, "add ", written))
				if written > 100 {
					c.Broker.Produce("in", "a", []byte("drop"))
				}
				if i == 20 {
					disturb()
				}
				time.Sleep(3 * time.Millisecond)
			}
			for f := range seen {
				for seen[f] < written {
					var update struct {
						Reset bool
						Items []string
					}
					got := f.next(10 * time.Second)
					if err := json.Unmarshal([]byte(got), &update); err != nil || update.Reset {
						c.t.Fatalf("got %s after %d", got, seen[f])
					}
					for _, item := range update.Items {
						seen[f]++
						if item != fmt.Sprint(seen[f]) {
							c.t.Fatalf("got %s, want %d", item, seen[f])
						}
					}
				}
			}
		}
	})
}
