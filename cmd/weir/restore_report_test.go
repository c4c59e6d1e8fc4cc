package main

import (
	"context"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// TestRestoreReportTranscript undoes a version that has refused a request, and has other replies and calls.
func TestRestoreReportTranscript(t *testing.T) {
	c := runtimetest.New(t, nil)
	for _, version := range []string{"v1", "v2"} {
		c.Modules[version] = runtimetest.Module{{Type: "t/shop", Handlers: []functions.HandlerSpec{{Name: "paid", Access: "internal"}}, Run: func(call *runtimetest.Call) error {
			switch body := string(call.Value); {
			case body == "order":
				call.Reply([]byte(version))
			case body == "refund" && version == "v2":
				call.Effect(abi.Op{Kind: abi.Respond, Ext: abi.AppendHeader(nil, abi.HeaderStatus, []byte("402"))})
			case body == "pay":
				call.Effect(abi.Op{Kind: abi.Request, Target: []byte("bank"), Type: []byte("POST"), Key: []byte("/" + version), Topic: []byte("paid")})
			}
			return nil
		}}}
	}
	c.Configure = func(config *taskmanager.Config) {
		config.CallService = func(context.Context, *router.ServiceRequest) (router.ServiceResponse, error) {
			return router.ServiceResponse{Status: 200}, nil
		}
	}
	c.Start()
	c.Ready()
	for _, version := range []string{"v1", "v2"} {
		job := c.Job("shop", version, 1)
		job.RestorePoints.KeepInput, job.Egresses, job.Modules[0].DeadLetter, job.StoreDeadLetters = true, nil, "", true
		job.Services = []functions.Service{{ID: "bank", Concurrency: 1, Retry: functions.Retry{Attempts: 1}}}
		c.Deploy(job)
	}
	for _, request := range [][2]string{{"ann", "pay"}, {"ann", "order"}, {"bob\x1b", "order"}, {"eve", "refund"}} {
		c.Call("t/shop", request[0], request[1])
	}
	api, err := deploy.New(deploy.Config{}, c.Jobs)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(api)
	defer server.Close()
	s, varying := newStage(t), regexp.MustCompile(`(point|--at|diff shop) \d+|\d{4}-\d\d-\d\d [\d:.]+|(/v2) +(status|outcome).*`)
	replayScript(t, "testdata/restore_report.txt", func(args []string) string {
		text := varying.ReplaceAllString(s.transcript(t, append(args, "--server", server.URL)), "$1$2 # ")
		return strings.ReplaceAll(regexp.MustCompile(` +`).ReplaceAllString(text, " "), " \n", "\n")
	})
}
