package workflowtrace

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/shared/readback"
	"github.com/weir-run/weir/internal/shared/shape"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// testDraws checks that each turn reports only its own random numbers, and the same in a replay.
func (d *Driver) testDraws(t *testing.T) {
	r := d.NewRun(t, "trace/stable", "draws")
	m := &r.machine
	m.Config.Code = 1
	r.perform("start")
	r.perform("reply a 200")
	journal, err := workflow.ReadJournal(&m.Run, r.host.Get)
	r.must(err)
	if len(journal) != 2 || journal[0].Draws == 0 || journal[1].Draws != 0 {
		t.Fatalf("want draws only in the first of two turns, got %+v", journal)
	}
	r.must(workflow.ReplayExactly(nil, &m.Run, journal, workflow.Invoke(r.call, r.function, []byte(r.key), m.Now)))
}

// testReads checks that trace/program reports how it decodes its input, and only if it is asked to.
func (d *Driver) testReads(t *testing.T) {
	if !d.module.Description.ReportsReads {
		t.Error("the module does not announce that it reports reads")
	}
	for _, reports := range []bool{true, false} {
		r := d.NewRun(t, "trace/program", "reads")
		r.host.reports = reports
		r.perform(`start [{"op":"call","name":"a","gone":0}]`)
		var got []string
		for _, read := range r.host.reads {
			declared, _ := shape.Parse(read.Type) // without one, the echo counts
			ignored, _ := readback.Misread(read.Event.Value, declared, read.Echo)
			got = append(got, fmt.Sprint(read.Source, ignored, read.Rejected))
		}
		if want := map[bool]string{true: "[the input[$[].gone] false]", false: "[]"}[reports]; fmt.Sprint(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// testReadSources checks that each kind of value is reported with its event. The program of TypeScript
// takes the text of these values, which is no decoding.
func (d *Driver) testReadSources(t *testing.T) {
	r := d.NewRun(t, "trace/program", "sources")
	r.host.reports = true
	r.perform("start " + Compile("on x; update u; call a; signal s; signal never"))
	for _, action := range []string{"reply a 200 1", "signal x 2", "signal x 3", "update u 4", "signal s 5"} {
		r.perform(action)
	}
	var got []string
	for _, read := range r.host.reads[1:] {
		got = append(got, fmt.Sprintf("%s: %s", read.Source, read.Event.Value))
	}
	want := []string{"the result of trace/fn (step 3): 1", `signal "x": 2`, `signal "x": 3`, `update "u": 4`, `signal "s": 5`}
	if strings.HasPrefix(d.module.Description.SDK, "typescript") {
		want = nil
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// testEcho checks that the host can learn what trace/program makes of an input.
func (d *Driver) testEcho(t *testing.T) {
	r := d.NewRun(t, "trace/program", "echo")
	guest := workflow.Invoke(r.call, r.function, []byte(r.key), r.machine.Now)
	send := func(input []byte) ([]byte, bool) {
		echo, err := workflow.Echo(guest, 1, abi.Record{Kind: abi.RecordStart, Key: make([]byte, 16), Value: input})
		return echo, err == nil
	}
	for input, want := range map[string]string{
		`[{"op":"call","name":"a","n":0}]`:    "[]",
		`[{"op":"call","name":"a","gone":0}]`: "[{unread $[].gone}]",
		`7`:                                   "rejected",
	} {
		got := "rejected"
		if echo, ok := send([]byte(input)); ok {
			got = fmt.Sprint(readback.Compare([]byte(input), echo, true, send).Found)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", input, got, want)
		}
	}
}
