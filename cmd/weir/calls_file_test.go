package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// heldShop is a job whose undo holds calls. A key appends each result to its state, and replies with that.
type heldShop struct {
	t       *testing.T
	cluster *runtimetest.Cluster
	stage   *stage
	url     string
	sent    atomic.Int64 // since the undo
	ids     map[string]string
}

// newHeldShop makes each of the keys 0, 1, … hold some calls, whose bodies are KEY/NUMBER.
func newHeldShop(t *testing.T, keys, each int) *heldShop {
	c := runtimetest.New(t, nil)
	h := &heldShop{t: t, cluster: c, stage: newStage(t), ids: map[string]string{}}
	c.Modules["v1"] = runtimetest.Module{{Type: "t/shop", States: []string{"results"}, Handlers: []functions.HandlerSpec{{Name: "paid", Access: "internal"}}, Run: func(call *runtimetest.Call) error {
		switch status := abi.PseudoHeader(call.Ext, abi.HeaderStatus); {
		case len(status) > 0:
			call.Set(0, fmt.Appendf(nil, "%s%s %s;", call.States[0], status, call.Value))
		case string(call.Value) == "pay":
			for i := range each {
				call.Effect(abi.Op{Kind: abi.Request, Target: []byte("bank"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("paid"), Value: fmt.Appendf(nil, "%s/%d", call.Key, i)})
			}
		default:
			call.Reply(call.States[0])
		}
		return nil
	}}}
	c.Modules["v2"] = runtimetest.Module{c.Modules["v1"][0]}
	c.Modules["v2"][0].Run = func(*runtimetest.Call) error { return nil }
	c.Configure = func(config *taskmanager.Config) {
		config.CallService = func(context.Context, *router.ServiceRequest) (router.ServiceResponse, error) {
			h.sent.Add(1)
			return router.ServiceResponse{Status: 200}, nil
		}
	}
	c.Start()
	c.Ready()
	for _, version := range []string{"v1", "v2"} {
		job := c.Job("shop", version, 2)
		job.RestorePoints.KeepInput, job.Egresses, job.Modules[0].DeadLetter, job.StoreDeadLetters = true, nil, "", true
		job.Services = []functions.Service{{ID: "bank", Concurrency: 1, Retry: functions.Retry{Attempts: 1}}}
		c.Deploy(job)
	}
	for key := range keys {
		c.Call("t/shop", strconv.Itoa(key), "pay")
	}
	api, err := deploy.New(deploy.Config{}, c.Jobs)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	h.url = server.URL
	h.weir("restored", "rollback", "shop", "--with-state", "--yes")
	for strings.Contains(h.weir("restored", "restore-report", "shop", "--limit", "1"), "the replay is still running") {
		time.Sleep(100 * time.Millisecond) // the rollback does not wait for a slow replay
	}
	for line := range strings.Lines(h.weir("", "calls", "export", "shop")) {
		var call struct{ ID, RequestBody string }
		if err := json.Unmarshal([]byte(line), &call); err != nil {
			t.Fatal(err, line)
		}
		h.ids[call.RequestBody] = call.ID
	}
	if len(h.ids) != keys*each {
		t.Fatalf("exported %d calls, want %d", len(h.ids), keys*each)
	}
	return h
}

// weir runs a command, and checks that its output has some words.
func (h *heldShop) weir(want string, args ...string) string {
	h.t.Helper()
	_, out, stderr := h.stage.run(h.t.Context(), append([]string{"weir", "--server", h.url}, args...))
	if got := strings.Join(strings.Fields(out+stderr), " "); !strings.Contains(got, want) {
		h.t.Errorf("weir %s: got %.600q, want %q", args, got, want)
	}
	return out
}

func (h *heldShop) decide(want, content string, flags ...string) {
	h.t.Helper()
	file := filepath.Join(h.t.TempDir(), "decisions")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		h.t.Fatal(err)
	}
	h.weir(want, append([]string{"calls", "decide", "shop", file}, flags...)...)
}

func (h *heldShop) results(key, want string) {
	h.t.Helper()
	if got := string(h.cluster.Call("t/shop", key, "").Body); got != want {
		h.t.Errorf("key %s has the results %.300q, want %.300q", key, got, want)
	}
}

func TestABadFileDecidesNoCall(t *testing.T) {
	h := newHeldShop(t, 1, 2)
	good := fmt.Sprintf(`{"id":%q,"action":"send"}`+"\n", h.ids["0/0"])
	for row, want := range map[string]string{
		`{"id":"B"}`:                     `line 2, column 7: "action" is missing`,
		`{"action":"send"}`:              `"id" is missing`,
		`{"id":"B","action":"sned"}`:     `action "sned" is not send, complete or drop`,
		`{"id":"B","action":"complete"}`: `"status" is missing`,
		`{"id":"B","action":"send"`:      "write one complete JSON object per line",
		`{"id":"typo","action":"send"}`:  `line 2: job shop holds no call "typo"`,
		`{"id":"A","action":"drop"}`:     "has another decision in line 1",

		`{"id":"B","action":"send","status":200}`:                                                   "takes no status",
		`{"id":"B","action":"complete","status":199}`:                                               "status 199 is not between",
		`{"id":"B","action":"complete","status":"OK"}`:                                              `status "OK" is not an integer`,
		`{"id":"B","action":"complete","status":200,"bdy":"x"}`:                                     `unknown field "bdy"`,
		`{"id":"B","action":"complete","status":200,"body":"x","bodyBase64":"eA=="}`:                "has its body twice",
		`{"id":"B","action":"complete","status":200,"body":["` + "\xe9" + `"]}`:                     "is not valid Unicode",
		`{"id":"B","action":"complete","status":200,"body":"` + strings.Repeat("x", 1<<20+1) + `"}`: "the limit is 1048576",
	} {
		h.decide(want, good+strings.NewReplacer(`"A"`, `"`+h.ids["0/0"]+`"`, `"B"`, `"`+h.ids["0/1"]+`"`).Replace(row), "--yes")
	}
	for _, file := range []string{"", "id,action\n", "a,b\nc,d\n"} {
		h.decide("the file has no decisions", file, "--yes")
	}
	h.decide("would send 1 call still held 1 call", good)
	h.weir("2 calls held, 0 decided", "calls", "list", "shop")
	h.decide("sent 1 call no longer held 1 call", good+`{"id":"typo","action":"send"}`, "--yes", "--skip-missing")
	h.decide("line 1: call "+h.ids["0/0"]+" was already decided with another action", strings.Replace(good, "send", "drop", 1), "--yes")
}

func TestFormsOfAFileDecideAlike(t *testing.T) {
	const plain = `{"id":"<1>","action":"complete","status":201,"body":{"é":1}}` + "\n" + `{"id":"<0>","action":"complete","status":402,"body":"no"}` + "\n"
	forms := []string{
		plain, plain + plain, "\uFEFF\r\n" + strings.ReplaceAll(plain, "\n", "\r\n\r\n"), "UTF-16" + plain,
		"ID;Action;Status;Body\r\n<1>;Complete;201.0;\"{\"\"é\"\":1}\"\r\n<0>;complete;402;no",
		`{"id":"<1>","key":"k","requestBody":"r","action":"complete","status":"201","body":"{\"é\":1}"}` + "\n" + `{"id":"<0>","action":"complete","status":402,"body":null,"bodyBase64":"bm8="}`,
	}
	h := newHeldShop(t, len(forms), 2)
	for i, form := range forms {
		key := strconv.Itoa(i)
		file := strings.NewReplacer("<0>", h.ids[key+"/0"], "<1>", h.ids[key+"/1"]).Replace(form)
		if text, wide := strings.CutPrefix(file, "UTF-16"); wide {
			file = "\xff\xfe"
			for _, unit := range utf16.Encode([]rune(text)) {
				file += string([]byte{byte(unit), byte(unit >> 8)})
			}
		}
		h.decide("completed 2 calls", file, "--yes")
		h.decide("already decided 2 calls", file, "--yes")
		h.results(key, `201 {"é":1};402 no;`)
	}
}

// The first half stands for a run that was interrupted.
func TestAFileDecides100000Calls(t *testing.T) {
	const keys, each = 200, 500
	h := newHeldShop(t, keys, each)
	var file strings.Builder
	want := make([]string, keys)
	for i := range each {
		if i == each/2 {
			h.decide("completed 50 000 calls still held 50 000 calls", file.String(), "--yes")
		}
		for key := range keys {
			body := fmt.Sprintf("%d/%d", key, i)
			fmt.Fprintf(&file, `{"id":%q,"action":"complete","status":%d,"body":%q}`+"\n", h.ids[body], 200+i%5, body)
			want[key] += fmt.Sprintf("%d %s;", 200+i%5, body)
		}
	}
	h.decide("completed 50 000 calls already decided 50 000 calls", file.String(), "--yes")
	for key := range keys {
		h.results(strconv.Itoa(key), want[key])
	}
	if left := h.weir("", "calls", "export", "shop"); left != "" || h.sent.Load() != 0 {
		t.Errorf("%d calls were sent, and these are still held: %.300s", h.sent.Load(), left)
	}
}

func TestHelpHidesOnlyFlagsThatStillWork(t *testing.T) {
	s := newStage(t)
	for path, names := range answerFlags {
		command := append([]string{"weir"}, strings.Fields(path)...)
		for name := range strings.FieldsSeq(names) {
			code, help, stderr := s.run(t.Context(), append(command, "--"+name+"=true", "--help"))
			if _, flags, _ := strings.Cut(help, "\nFlags:"); code != 0 || flags == "" || strings.Contains(flags, "--"+name+" ") {
				t.Errorf("weir %s --%s: exit %d\n%s%s", path, name, code, help, stderr)
			}
		}
	}
}
