package main

import (
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// TestHistoryTranscript follows a key through a bad version, its rollback and a pause of the job.
func TestHistoryTranscript(t *testing.T) {
	c := runtimetest.New(t, nil)
	for version, discount := range map[string]int64{"v1": 5, "v2": 10} {
		c.Modules[version] = runtimetest.Module{{Type: "t/order", States: []string{"discount:int64"}, Run: func(call *runtimetest.Call) error {
			switch string(call.Value) {
			case "crash":
				return errors.New("out of stock")
			case "refund":
				call.Effect(abi.Op{Kind: abi.Respond, Ext: abi.AppendHeader(nil, abi.HeaderStatus, []byte("402")), Value: []byte("unpaid")})
				return nil
			}
			call.SetInt(0, call.Int(0)+discount)
			call.Send("t/audit", "log", call.Value)
			call.Reply([]byte("ok"))
			return nil
		}}, {Type: "t/audit", Run: func(*runtimetest.Call) error { return nil }}}
	}
	c.Start()
	c.Ready()
	api, err := deploy.New(deploy.Config{}, c.Jobs)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(api)
	defer server.Close()

	s, undo := newStage(t), ""
	numbers, times := regexp.MustCompile(`(point|--at|checkpoint) \d+`), regexp.MustCompile(`\d{4}-\d\d-\d\d [\d:]+`)
	undoHint := regexp.MustCompile(`Read it with --at (\d+)`)
	replayScript(t, "testdata/history.txt", func(args []string) string {
		switch args[0] {
		case "deploy":
			job := c.Job("shop", args[1], 1)
			job.RestorePoints.KeepInput, job.Egresses, job.Modules[0].DeadLetter, job.StoreDeadLetters = true, nil, "", true
			if len(args) > 2 {
				job.History = functions.History{Functions: args[2:], HistoryLimit: functions.HistoryLimit{Last: 3, KeepFor: time.Hour}}
			}
			c.Deploy(job)
			return ""
		case "call":
			c.Call("t/order", args[1], args[2])
			return ""
		}
		quiet := args[0] == "quietly"
		if quiet {
			args = args[1:]
		}
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "UNDO", undo)
		}
		text := s.transcript(t, append(args, "--server", server.URL))
		if quiet && !strings.Contains(text, "[exit") {
			return ""
		}
		if found := undoHint.FindStringSubmatch(text); found != nil {
			undo = found[1]
		}
		return numbers.ReplaceAllString(times.ReplaceAllString(text, "TIME"), "$1 N")
	})
}

func TestHistoryValuesNeedDeployer(t *testing.T) {
	s := newSecured(t)
	yaml, err := os.ReadFile(filepath.Join(s.dir, "module.yaml"))
	s.check(err)
	write(t, s.dir, "module.yaml", strings.Replace(string(yaml), "namespace: ads}", "namespace: ads, history: {functions: [ads/count], last: 2}}", 1))
	s.startServer("")
	s.weir(firstToken, "deploy", "billing")
	viewer, deployer, outsider := s.token("viewer", "ads"), s.token("deployer", "ads"), s.token("admin", "shop")
	for _, key := range []string{"ann", "bob", "bob", "bob"} {
		s.weir(firstToken, "invoke ads/count "+key+" s3cret --namespace ads", "")
	}
	s.weir(firstToken, "savepoints create billing --name backup", "backup")
	for _, line := range []string{"tail ads/count ann --past", "tail ads/count ann --past --at backup"} {
		s.weir(deployer, line, "ads/count ann  from http  version 1\n  input   s3cret")
		s.weir(viewer, line, `need the role deployer.*input   \(6 B\)`)
		if out := s.weir(viewer, line+" -o json", `"size":6`); strings.Contains(out, "s3cret") {
			t.Errorf("a viewer sees the input: %s", out)
		}
		s.weir(outsider, line+" --job billing", "error: no such")
	}
	for _, at := range []string{"", " --at backup"} {
		s.weir(viewer, "sql billing"+at+" 'SELECT function, key, sequence, outcome, complete_since <= time FROM history ORDER BY key, sequence' -o csv",
			`\n"ads/count","ann",1,"succeeded",1\n"ads/count","bob",2,"succeeded",1\n"ads/count","bob",3,"succeeded",1\n$`)
	}
	if out := s.weir(viewer, "sql billing 'SELECT * FROM history'", "bob"); strings.Contains(out, "s3cret") {
		t.Errorf("SQL shows the input: %s", out)
	}
}
