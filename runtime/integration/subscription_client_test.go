package integration_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/sse"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpio"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// noteModule has one state of each kind. Its read-only handler returns the prefix, the query and all
// of them.
func noteModule(prefix string) runtimetest.Module {
	minute := &functions.Expiry{After: functions.AfterWrite, Millis: 60_000}
	return runtimetest.Module{{
		Type:    "t/note",
		States:  []string{"text:string", "brief:string", "tags:map[string]string", "log:list[string]", "all:broadcast[string]string"},
		Expires: map[string]*functions.Expiry{"brief": minute, "tags": minute, "log": minute},
		Run: func(c *runtimetest.Call) error {
			switch verb, value, _ := strings.Cut(string(c.Value), " "); verb {
			case "text":
				c.Set(0, []byte(value))
			case "brief":
				c.Set(1, []byte(value))
			case "tag":
				c.SetEntry(0, value[:1], []byte(value[1:]))
			case "log":
				c.SetEntry(1, "", []byte(value))
			case "all":
				c.SetEntry(2, "x", []byte(value))
			case "later":
				c.SendLater("t/note", c.Key, []byte(value), 10_000, "")
			default:
				return showNote(c, prefix)
			}
			return nil
		},
	}}
}

func showNote(c *runtimetest.Call, text string) error {
	for _, ext := range functions.Exts(c.Ext) {
		if name, value, _ := functions.SplitHeader(ext); string(name) == abi.HeaderQuery {
			text += string(value)
		}
	}
	first := functions.MapNumber(0)
	text += string(c.States[0]) + string(c.States[1]) + c.Entries(0) + string(c.Entry(1, string(first[:]))) + string(c.Entry(2, "x"))
	if text == "fail" {
		return io.ErrNoProgress
	}
	c.Reply([]byte(text))
	return nil
}

// liveCluster serves subscriptions on a virtual clock.
type liveCluster struct {
	*runtimetest.Cluster
	t *testing.T
}

func liveTest(t *testing.T, processes int, test func(*liveCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &liveCluster{runtimetest.New(t, runtimetest.NewBroker(2, "in", "out", "dead")), t}
		c.Modules["v1"], c.Modules["v2"] = noteModule(""), noteModule("v2:")
		c.Processes, c.Piped, c.Log = processes, true, io.Discard
		c.Start()
		c.Ready()
		test(c)
	})
}

func (c *liveCluster) job(version string, parallelism int) *functions.Job {
	job := c.Job("job", version, parallelism, "t/note")
	job.Modules[0].Description.Functions[0].Handlers = []functions.HandlerSpec{{Name: "get", Access: abi.AccessRead}}
	return job
}

func (c *liveCluster) ok(_ any, err error) {
	if c.t.Helper(); err != nil {
		c.t.Fatal(err)
	}
}

// unbuffered passes a response to its client through a pipe, so that a client that does not read
// blocks the server at once.
type unbuffered struct {
	*io.PipeWriter
	header http.Header
	status chan int
}

func (u *unbuffered) Header() http.Header    { return u.header }
func (u *unbuffered) WriteHeader(status int) { u.status <- status }
func (u *unbuffered) Flush()                 {}

type pipeTransport struct{ http.Handler }

func (p pipeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	body, pipe := io.Pipe()
	w := &unbuffered{pipe, http.Header{}, make(chan int)}
	r.Body = http.NoBody
	go func() {
		defer pipe.Close()
		p.ServeHTTP(w, r)
	}()
	return &http.Response{StatusCode: <-w.status, Header: w.header, Body: body}, nil
}

// follower is a subscriber that reads only when asked.
type follower struct {
	t      *testing.T
	events chan string
	ids    chan string // has the last one
	leave  func()
}

func (c *liveCluster) open(via router.Dispatch, path string, headers ...string) (*follower, error) {
	handler, err := httpio.NewHandler(httpio.Config{}, via)
	c.ok(nil, err)
	stream, err := sse.Open(c.t.Context(), &http.Client{Transport: pipeTransport{handler}}, "http://localhost/in/t/note/"+path, headers...)
	if err != nil {
		return nil, err
	}
	f := &follower{t: c.t, events: make(chan string), ids: make(chan string, 1)}
	f.leave = func() {
		handler.EndStreams()
		for range f.events {
		}
	}
	f.ids <- ""
	c.t.Cleanup(f.leave)
	go f.read(stream)
	return f, nil
}

func (f *follower) read(stream *sse.Stream) {
	defer close(f.events)
	for e, err := stream.Next(); err == nil; e, err = stream.Next() {
		if e.ID != "" {
			<-f.ids
			f.ids <- e.ID
		}
		var problem router.Problem
		switch {
		case e.Name == "message" || e.Name == "items":
			f.events <- e.Data
		case e.Name != "waiting" && json.Unmarshal([]byte(e.Data), &problem) == nil:
			f.events <- fmt.Sprint(e.Name, " ", problem.Type)
		}
	}
}

func (f *follower) lastID() string {
	id := <-f.ids
	f.ids <- id
	return id
}

// local is the dispatch of a single server.
func (c *liveCluster) local() router.Dispatch { return c.Jobs.Dispatch(c.Tasks.Dispatch) }

func (c *liveCluster) follow(via router.Dispatch, path string, headers ...string) *follower {
	c.t.Helper()
	f, err := c.open(via, path, headers...)
	c.ok(nil, err)
	return f
}

func (c *liveCluster) refuses(want, path string, headers ...string) {
	c.t.Helper()
	if _, err := c.open(c.local(), path, headers...); err == nil || !strings.Contains(err.Error(), want) {
		c.t.Fatalf("subscribe to %s: %v, want %s", path, err, want)
	}
}

const noEvent = "(no event)"

func (f *follower) next(within time.Duration) string {
	select {
	case e, ok := <-f.events:
		if ok {
			return e
		}
	case <-time.After(within):
	}
	return noEvent
}

func (f *follower) expect(want string, within time.Duration) {
	f.t.Helper()
	if got := f.next(within); got != want {
		f.t.Fatalf("got %.80q, want %q within %v", got, want, within)
	}
}
