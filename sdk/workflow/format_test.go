package workflow_test

import (
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

var update = flag.Bool("update", false, "write the golden files; never change those of a released format")

func everyField(r *guests.Run) abi.Record {
	if len(r.Settings) == 0 {
		r.Write(guests.Command(abi.RecordSetting, "rate", "", "7"))
	}
	r.Step(guests.Sleep(9))
	return sequence(guests.Command(abi.RecordRequest, "pay", "/", "body"), call("child"), guests.Wait("a"))(r)
}

func halfway(t testing.TB) *host {
	h := newHost(t, everyField).start()
	h.then(h.Attach([]byte("caller")))
	h.signal("a", "early")
	h.resolve(2, "paid")
	return h
}

// golden compares the stored values with a file.
func golden(h *host, file string) {
	var lines []string
	for id, value := range h.values {
		lines = append(lines, fmt.Sprintf("%x%x\n", id.Append(nil), value))
	}
	slices.Sort(lines)
	if *update {
		if err := os.WriteFile(file, []byte(strings.Join(lines, "")), 0o644); err != nil {
			h.t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil || string(text) != strings.Join(lines, "") {
		h.t.Errorf("the stored form differs from %s (%v): %s", file, err, lines)
	}
}

// load returns a host that has a golden file's values.
func load(t *testing.T, file string) *host {
	h := newHost(t, everyField)
	h.values = read(t, file)
	h.then(h.Load())
	return h
}

func read(t *testing.T, file string) map[workflow.ID][]byte {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	values := map[workflow.ID][]byte{}
	for line := range strings.FieldsSeq(string(text)) {
		b, _ := hex.DecodeString(line)
		id, _ := workflow.ParseID(b[:5])
		values[id] = b[5:]
	}
	return values
}

func TestStoredFormIsStable(t *testing.T) {
	h := halfway(t)
	golden(h, "testdata/running-v2.hex")
	h.resolve(3, "shipped")
	golden(h, "testdata/completed-v2.hex")
}

// repaired returns an ordered run that was reset, and has not completed its cut turn.
func repaired(t testing.TB) *host {
	h := newHost(t, everyField)
	h.Config.Ordered, h.Config.DerivedKeys = true, true
	h.start().then(h.Attach([]byte("caller")))
	h.signal("a", "early")
	h.resolve(2, "paid")
	how := workflow.Repair{ToStep: 2, Run: h.Run.ID}
	h.Reset(&how, how.Plan(&h.Run, []byte(runKey), h.Get, h.Now, 0))
	h.Save()
	return h
}

func TestFormat3IsStableAndContinues(t *testing.T) {
	golden(repaired(t), "testdata/running-v3.hex")
	h := load(t, "testdata/running-v3.hex")
	if want := "HWQASLNCXO2JU67ZZVFBW6FJN7"; h.keys[0] != want || repaired(t).keys[0] != want {
		t.Errorf("the repeated request has the key %s, want %s", h.keys[0], want)
	}
	h.resolve(2, "paid")
	h.resolve(3, "shipped")
	h.expect("completed: paid;shipped;early;", "pay(body) child() caller<-200")
	golden(h, "testdata/completed-v3.hex")
	load(t, "testdata/completed-v3.hex").expect("completed: paid;shipped;early;", "")
}

func TestFormat4IsStableAndContinues(t *testing.T) {
	golden(backlog(t), "testdata/running-v4.hex")
	h := load(t, "testdata/running-v4.hex")
	h.deploy(edition2(readAfterSignal))
	h.parts(h.Run.ID, 3, "d", "")
	h.signal("go", "")
	h.expect("completed: a|bcd|end", "")
}

func TestAStoredRunOfEachFormatContinues(t *testing.T) {
	for _, format := range []string{"v1", "v2"} {
		h := load(t, "testdata/running-"+format+".hex")
		if want := map[string]int64{"v1": h.Run.Started, "v2": 77}[format]; h.Run.EventTime != want {
			t.Errorf("%s: event time %d, want %d", format, h.Run.EventTime, want)
		}
		h.resolve(3, "shipped")
		h.expect("completed: paid;shipped;early;", "caller<-200")
		load(t, "testdata/completed-"+format+".hex").expect("completed: paid;shipped;early;", "")
	}
}

func FuzzStoredValues(f *testing.F) {
	for _, value := range halfway(f).values {
		f.Add(value)
	}
	f.Add(backlog(f).values[workflow.ID{}])
	f.Add(repaired(f).values[workflow.ID{}])
	f.Fuzz(func(t *testing.T, b []byte) {
		if run, err := workflow.ParseRun(b); err == nil {
			// Encode chooses the oldest format that the run needs. A head in a newer one is not its output, and
			// may have fields that mean nothing for the run.
			encoded := run.Encode()
			if again, err := workflow.ParseRun(encoded); err != nil || encoded[0] >= b[0] && !reflect.DeepEqual(run, again) {
				t.Errorf("%+v became %+v (%v)", run, again, err)
			}
		}
		if e, err := workflow.ParseEntry(b); err == nil {
			workflow.Steps(&workflow.Run{Status: workflow.Failed}, []workflow.Entry{e, e})
			if again, err := workflow.ParseEntry(e.Encode()); err != nil || !reflect.DeepEqual(e, again) {
				t.Errorf("%+v became %+v (%v)", e, again, err)
			}
		}
	})
}

// Whatever a guest replies, the event is either journaled, or kept without any effect.
func FuzzGuestReply(f *testing.F) {
	for kind := abi.RecordCall; kind <= abi.RecordMiss; kind++ {
		for _, step := range []uint32{0, 1, 4} {
			f.Add((&abi.Record{Kind: abi.RecordYield}).Append((&abi.Record{Kind: kind, Step: step, Name: []byte("b")}).Append(nil)))
		}
	}
	f.Fuzz(func(t *testing.T, reply []byte) {
		h := halfway(t)
		h.Resolve(h.Run.ID, abi.Record{Step: 3})
		h.Drive(func([]byte) ([]byte, error) { return reply, nil })
		h.then(nil)
		if len(h.journal()) == 2 && (h.Run.Status != workflow.Paused || len(h.Run.Inbox) != 2 || len(h.effects) != 2) {
			t.Errorf("%+v with effects %v", h.Run, h.effects)
		}
	})
}

func TestEditsAreStableAndContinue(t *testing.T) {
	const file = "testdata/running-v4-edits.hex"
	h := startEdition2(t, sequence(fetches("a b")...))
	h.deploy(edition2(sequence(fetches("c b a")...)))
	h.Config.Services = ignoreBodies(true)
	h.resolve(1, "")
	golden(h, file)
	h.values = read(t, file) // the guest keeps the run, so no replay finds the edit again
	h.then(h.Load())
	h.resolveAll()
	if !strings.Contains(h.Run.Cause, "step 1 has moved to step 3") {
		t.Errorf("the run is %s: %s", h.Run.Status, h.Run.Cause)
	}
}

func TestClientKeysAreStableAndContinue(t *testing.T) {
	const file = "testdata/running-v3-client-keys.hex"
	h := startEdition2(t, sequence(fetches("a:x b:y c:order-7")...))
	h.resolveAll()
	code := edition2(sequence(fetches("b:x b:x a:z c d:y")...))
	h.deploy(code)
	h.reset(1, none, "")
	golden(h, file)
	h = load(t, file)
	h.deploy(code)
	h.resolveAll()
	if len(h.keys) != 4 || !slices.Equal(h.keys[:3], []string{randomKey + "y", randomKey + "x", "order-7"}) || h.keys[3] == h.keys[0] {
		t.Errorf("got the keys %s", h.keys)
	}
}
