package server

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/cmd/weir/internal/server/exporter"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/deploy/deploytest"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router"
	roles "github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestWhoFollowsSomethingDoesNotHoldAJobManagerThatLeadsNoMore(t *testing.T) {
	controller := &deploytest.Controller{Lines: []jobmanager.LogLine{{Text: "hello"}}, More: make(chan jobmanager.LogLine)}
	if _, err := controller.Deploy(t.Context(), &functions.Job{Name: "job"}, jobmanager.DeployOptions{}); err != nil {
		t.Fatal(err)
	}
	rpc, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	leads := make(chan struct{})
	l := &leading{
		Resources: Resources{
			Config: config.Config{Member: config.Membership{ID: "test", Role: config.RoleJobManager}}, Telemetry: &exporter.Exporter{}, Log: slog.New(slog.DiscardHandler),
			Secrets: func(string) (string, error) { return "a token that is long enough", nil },
		},
		member:  &member{cache: openCache(t), storage: &checkpoint.MemoryStorage{}, rpc: rpc, address: rpc.Addr().String()},
		standby: http.NotFoundHandler(),
		serve: func(*jobmanager.Manager) (*deploy.API, error) {
			close(leads)
			return deploy.New(deploy.Config{}, controller)
		},
	}
	server := httptest.NewServer(l)
	defer server.Close()
	server.Client().Timeout = time.Minute // for a log that does not end
	lost, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- l.lead(t.Context(), lost, 0) }()
	select {
	case <-leads:
	case err := <-ended:
		t.Fatal(err)
	}
	follow := func() (*http.Response, error) {
		return server.Client().Get(server.URL + "/v1/jobs/job/logs?follow=true")
	}
	response, err := follow()
	for err == nil && response.StatusCode == http.StatusNotFound { // it stands by for a moment yet
		_ = response.Body.Close()
		response, err = follow()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	decoder := json.NewDecoder(response.Body)
	var line jobmanager.LogLine
	if err := decoder.Decode(&line); err != nil {
		t.Fatal(err)
	}
	close(lost)
	if err := <-ended; !errors.Is(err, errNotLeading) || errNotLeading.Code != usererr.ExitNotLeading {
		t.Error(err)
	}
	if err := decoder.Decode(&line); !errors.Is(err, io.EOF) {
		t.Errorf("the log is followed on: %+v, %v", line, err)
	}
}

// The election never tells it that its lease is over. The bubble's clock stands still while a wish is answered.
func TestAJobManagerThatTakesItsLeaseForValidWhileAnotherLeadsEndsWhateverItsClockDoes(t *testing.T) {
	for name, takes := range map[string]time.Duration{"it stands still, and somebody deploys": 0, "it goes on, and nobody asks": leadershipCheckInterval} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { leadsBesideAnother(t, takes) }) })
	}
}

func leadsBesideAnother(t *testing.T, takes time.Duration) {
	storage, log := &checkpoint.MemoryStorage{}, slog.New(slog.DiscardHandler)
	first, err := jobmanager.Lead(t.Context(), storage, jobmanager.Leadership{})
	if err != nil {
		t.Fatal(err)
	}
	r := &leadershipMonitor{lost: make(chan struct{}), storage: storage, number: first.Number, over: make(chan struct{}), log: log}
	jobs := jobmanager.New(roles.Local().Join(roles.LeaderName(roles.JobManager, first.Number)), jobmanager.Config{
		Storage: storage, Superseded: r.superseded, Log: log,
		Check: func(context.Context, *functions.Job) ([]string, error) {
			return nil, errors.New("it acts as the leader")
		},
	})
	ended := make(chan error, 1)
	go func() { ended <- runAll(t.Context(), r, jobs) }()
	synctest.Wait()
	began := time.Now()
	if _, err := jobmanager.Lead(t.Context(), storage, jobmanager.Leadership{}); err != nil {
		t.Fatal(err)
	}
	if takes == 0 {
		var problem *router.Problem
		if _, err := jobs.Deploy(t.Context(), &functions.Job{Name: "job"}, jobmanager.DeployOptions{}); !errors.As(err, &problem) || problem.Type != "not-leader" {
			t.Errorf("the deployment: %v", err)
		}
	}
	select {
	case err := <-ended:
		if !errors.Is(err, errNotLeading) || time.Since(began) != takes {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	case <-time.After(time.Hour):
		t.Error("it leads on")
	}
}
