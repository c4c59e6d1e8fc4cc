// Command temporal has the benchmark's three-step workflow for Temporal. It exits when standard
// input closes.
//
//	temporal worker SERVER SERVICE_URL
//	temporal client SERVER LISTEN_ADDRESS
//
// The client turns POST /WORKFLOW/ID into a run. It is a separate process because it is part of the
// load, whose CPU time is not counted.
package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"os"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

const queue = "bench"

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: temporal worker SERVER SERVICE_URL | client SERVER LISTEN_ADDRESS")
	}
	// The SDK's default logger would print every activity.
	c, err := client.Dial(client.Options{HostPort: os.Args[2], Logger: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}
	serve := serveClient
	if os.Args[1] == "worker" {
		serve = serveWorker
	}
	go func() { log.Fatal(serve(c, os.Args[3])) }()
	_, _ = io.Copy(io.Discard, os.Stdin) // an error also means that the parent is gone
}

func serveClient(c client.Client, address string) error {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{workflow}/{id}", func(w http.ResponseWriter, r *http.Request) {
		var steps int
		if _, err := fmt.Fscan(r.Body, &steps); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		var result []byte
		options := client.StartWorkflowOptions{ID: r.PathValue("id"), TaskQueue: queue}
		run, err := c.ExecuteWorkflow(r.Context(), options, r.PathValue("workflow"), steps)
		if err == nil {
			err = run.Get(r.Context(), &result)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		fmt.Fprintf(w, "%s", result)
	})
	return http.ListenAndServe(address, mux)
}

func serveWorker(c client.Client, url string) error {
	s := &service{url, &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	// A task that finds a waiting poller is not written to the database.
	w := worker.New(c, queue, worker.Options{MaxConcurrentWorkflowTaskPollers: 128, MaxConcurrentActivityTaskPollers: 64})
	w.RegisterActivity(s)
	w.RegisterWorkflowWithOptions(s.sequence(workflow.ExecuteActivity), workflow.RegisterOptions{Name: "Requests"})
	w.RegisterWorkflowWithOptions(s.sequence(workflow.ExecuteLocalActivity), workflow.RegisterOptions{Name: "LocalRequests"})
	return w.Run(nil)
}

type service struct {
	url    string
	client *http.Client
}

// sequence returns a workflow that calls Increment once per step.
func (s *service) sequence(execute func(workflow.Context, any, ...any) workflow.Future) any {
	return func(ctx workflow.Context, steps int) ([]byte, error) {
		ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: time.Minute})
		ctx = workflow.WithLocalActivityOptions(ctx, workflow.LocalActivityOptions{StartToCloseTimeout: time.Minute})
		n := []byte("0")
		for range steps {
			if err := execute(ctx, s.Increment, n).Get(ctx, &n); err != nil {
				return nil, err
			}
		}
		return n, nil
	}
}

// Increment is the activity. It posts n to the HTTP service and returns the response.
func (s *service) Increment(ctx context.Context, n []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, bytes.NewReader(n))
	if err != nil {
		return nil, err
	}
	response, err := s.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}
