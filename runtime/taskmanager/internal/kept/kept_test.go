package kept

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/eventtime"
	"github.com/weir-run/weir/runtime/taskmanager/internal/executor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

var (
	orders = router.Partition{Ingress: "orders", Topic: "orders"}
	route  = &plan.Route{Targets: []uint16{0}}
)

// fixture is a task with one rewound source, orders. It implements Sources, and notes in got what a
// replay delivers.
type fixture struct {
	*effectstest.Task
	writer   *Writer
	replayer *Replayer
	offset   int64 // the next of orders
	held     bool
	got      []string
	origins  [][]byte
}

func newFixture(t *testing.T, keep bool) *fixture {
	s := tasktest.NewScope(t, nil)
	s.Plan.Job.RestorePoints.KeepInput, s.Now = keep, 1000
	f := &fixture{Task: effectstest.New(t, s)}
	f.writer, f.replayer = New(executor.New(f.Applier.Task, guest.Config{}), eventtime.New(s, f.Timers, nil))
	return f
}

func (*fixture) Replays(router.Partition) bool { return true }
func (*fixture) Ahead() bool                   { return false }
func (*fixture) HeldUntilReplayEnds() bool     { return false }

func (f *fixture) Behind(e *inputlog.Entry, _ bool) (string, int64, bool) {
	if unread := maps.Collect(e.Offsets)[orders] - f.offset; unread > 0 {
		return orders.Ingress, unread, f.held
	}
	return "", 0, false
}

func (f *fixture) ReadAgain(_ string, limit int, _ map[router.Partition]int64) error {
	f.offset += int64(limit)
	f.got = append(f.got, fmt.Sprint("orders to ", f.offset))
	return nil
}

func (f *fixture) Consume(source string, fetch *router.Fetch, _ []byte) error {
	f.got = append(f.got, fmt.Sprintf("%s: %d valid, %d rejected", source, len(fetch.Records), len(fetch.Rejected)))
	return nil
}

func (f *fixture) admit(m *functions.Message) {
	f.got, f.origins = append(f.got, string(m.Value)), append(f.origins, bytes.Clone(functions.Ext(m.Ext, tags.Origin)))
}

func (f *fixture) request(value string, extra ...functions.Tag) {
	m := effectstest.Request("key", value)
	for _, tag := range extra {
		m.Ext = functions.AppendExt(m.Ext, tag, nil)
	}
	f.writer.KeepRequest(&m)
	f.origins = append(f.origins, functions.Ext(m.Ext, tags.Origin))
}

func (f *fixture) readOrders(to int64) {
	f.writer.KeepFetch(orders.Ingress, route, &router.Fetch{Partition: orders, Next: router.Position{Partition: orders, Offset: to}}, nil)
}

// restore returns a new task that replays the log of f, from the given cursors on.
func (f *fixture) restore(t *testing.T, cursors inputlog.Cursors) *fixture {
	var file bytes.Buffer
	w, ref := checkpoint.NewWriter(&file), checkpoint.FileRef{Name: "input"}
	f.writer.KeepProgress()
	f.Must(errors.Join(f.Output.Input.Write(w, 7), w.Close(&ref)))
	storage := checkpoint.WithInline(nil, map[string][]byte{ref.Name: file.Bytes()})
	m := &checkpoint.Manifest{KeyGroups: f.Scope.Groups, Loads: checkpoint.Loads{loading.Replay(loading.KeptInput, 1)}}
	m.Replay.Files, m.Replay.Cursors = []checkpoint.FileRef{ref}, cursors
	replay := &inputlog.Replay{Resume: []router.Position{{Partition: router.Partition{Ingress: "hooks"}}}}
	f.Must(inputlog.Scan(t.Context(), storage, m.Replay.Files, func(*inputlog.Entry) error { replay.Entries++; return nil }))

	next := newFixture(t, true)
	read := next.replayer.Start(replay, next, next.admit, nil)
	next.replayer.SkipErased(&erased.Ledger{})
	next.replayer.Commit(m.Loads)
	f.Must(read(t.Context(), storage, m))
	return next
}

// expect polls until the replay waits or ends, and checks what it has delivered meanwhile.
func (f *fixture) expect(t *testing.T, want ...string) {
	t.Helper()
	f.got = nil
	for range 10 {
		f.Must(f.replayer.Poll(64))
	}
	if !slices.Equal(f.got, want) {
		t.Fatalf("replayed %q, want %q", f.got, want)
	}
}

func TestAReplayRepeatsTheOrderAndTheIdentitiesOfTheInput(t *testing.T) {
	f := newFixture(t, true)
	f.request("first")
	f.readOrders(5)
	f.request("second")
	hooks := &router.Fetch{Records: []router.Record{{Key: []byte("a")}, {Key: []byte("b")}}, Rejected: []router.Rejected{{Cause: "malformed"}}}
	f.writer.KeepFetch("hooks", route, hooks, make([]byte, OriginBytes))
	f.readOrders(8)

	next := f.restore(t, nil)
	next.expect(t, "first", "orders to 5", "second", "hooks: 2 valid, 1 rejected", "orders to 8")
	if !slices.EqualFunc(next.origins, f.origins, bytes.Equal) || bytes.Equal(f.origins[0], f.origins[1]) {
		t.Errorf("the requests had the identities %x, and have %x in the replay", f.origins, next.origins)
	}
	if !next.replayer.Check(false) || next.replayer.ReadsAgain() {
		t.Error("the replay has not ended after its last entry")
	}
}

func TestReadsAndEditsAreNotKeptAsRequests(t *testing.T) {
	f := newFixture(t, true)
	f.request("read", tags.ReadOnly)
	f.request("edit", tags.Edit)
	f.request("write")
	if f.Output.Input.Count != 1 || f.origins[0] != nil || f.origins[1] != nil {
		t.Errorf("kept %d requests, with the identities %x; want only the write", f.Output.Input.Count, f.origins)
	}
}

func TestNothingIsKeptUnlessTheJobAsks(t *testing.T) {
	f := newFixture(t, false)
	f.request("write")
	f.readOrders(5)
	f.writer.KeepProgress()
	if f.Output.Input.Bytes != 0 || f.origins[0] != nil {
		t.Errorf("kept %d bytes, and gave the identity %x", f.Output.Input.Bytes, f.origins[0])
	}
}

func TestAReplayWaitsForAHeldSourceAndResumesAtItsCursors(t *testing.T) {
	f := newFixture(t, true)
	f.request("first")
	f.readOrders(5)
	f.request("second")

	next := f.restore(t, nil)
	next.held = true
	next.expect(t, "first")
	if next.replayer.Check(false) {
		t.Error("the replay has ended before its last entry")
	}
	f.restore(t, next.replayer.Cursors()).expect(t, "orders to 5", "second")
}

func TestAnEntryWaitsForQueuedMessagesUnlessTheReplayIsStuck(t *testing.T) {
	f := newFixture(t, true)
	f.request("write")

	next := f.restore(t, nil)
	next.Queue.Append(new(effectstest.Request("key", "earlier")))
	next.expect(t)
	next.replayer.Check(true)
	next.expect(t, "write")
}

func TestKeepingARequestAllocatesNothing(t *testing.T) {
	f, m := newFixture(t, true), effectstest.Request("key", "value")
	ext := slices.Grow(m.Ext, 64)
	if n := testing.AllocsPerRun(1000, func() { m.Ext = ext; f.writer.KeepRequest(&m) }); n != 0 {
		t.Errorf("%v allocations per request", n)
	}
}
