package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/tools/internal/bench/calls"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

const incrementerService = `---
kind: weir.v1/service
spec: {id: incrementer, url: %q, concurrency: 64}
`

// The workflows that both systems implement.
const (
	functionSteps = "Functions"
	requestSteps  = "Requests"
)

// launchBatch is the number of waiting runs that one request starts.
const launchBatch = 2000

// runWorkflows builds both systems' programs, which needs the network, and measures without it.
func (c *contest) runWorkflows(ctx context.Context, publish bool) error {
	if c.baseline != "" {
		return c.runWorkflowBaseline(ctx)
	}
	if c.seconds < 1 || c.keys < launchBatch || c.keys%launchBatch != 0 {
		return fmt.Errorf("-workflows needs -seconds to be at least 1, and -keys a multiple of %d", launchBatch)
	}
	weir, restate := &weirSystem{binary: c.weir, dir: c.dir}, &restateSystem{cache: c.cache}
	version, err := restate.prepare(ctx)
	if err := errors.Join(err, weir.buildProject(ctx, goGuests+"workflows")); err != nil {
		return err
	}
	var result page.WorkflowRun
	task := isolatedTask{
		Workflows: true, Dir: c.dir, Weir: c.weir, Guest: weir.module, Restate: restate.server, Handler: restate.counter,
		Seconds: c.seconds, Tasks: c.tasks, Waiting: c.keys,
	}
	if err := task.run(ctx, &result); err != nil {
		return err
	}
	result.Versions, result.Machine = "weir "+c.version+", restate "+version, page.Machine()
	for _, r := range result.Rows {
		fmt.Printf("%s, %d connections: %.1fx Restate's runs per CPU-second, %.2fx its p99\n",
			r.Steps, r.Connections, r.Weir.PerCPUSecond/r.Restate.PerCPUSecond, r.Weir.P99/r.Restate.P99)
	}
	fmt.Printf("CPU per step: %.1f µs with 10 steps, %.1f µs with 1,000\n%.0f waiting runs: %.0f bytes each\n",
		result.ShortStep, result.LongStep, result.Waiting, result.WaitingBytes)
	if !publish {
		return nil
	}
	return storeResult("workflows", result)
}

// workflowServer is a running system with the benchmark's workflows.
type workflowServer interface {
	// pids returns the processes whose CPU time counts.
	pids() []int
	stop() error
	// runURL takes a POST that starts a run and returns its result.
	runURL(workflow, id string) string
}

func (w *weirSystem) serveWorkflows(ctx context.Context, dir string, tasks int, service string) (*weirProcess, error) {
	job := fmt.Sprintf(weirJob, callJob, tasks, auto, functions.MemoryState) + fmt.Sprintf(incrementerService, service)
	return w.run(ctx, dir, callJob, job, "")
}

func (p *weirProcess) runURL(workflow, id string) string {
	return p.server.DataPlane + "/n/" + callJob + "/in/bench/" + workflow + "/" + id
}

func (s *restateServer) runURL(workflow, id string) string {
	return s.ingress + "/" + workflow + "/" + id + "/run"
}

// increment is the HTTP service: it responds with the request's number plus 1.
func increment(w http.ResponseWriter, r *http.Request) {
	body, readErr := io.ReadAll(r.Body)
	n, err := strconv.Atoi(string(body))
	if err := errors.Join(readErr, err); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	fmt.Fprint(w, n+1)
}

func measureWorkflows(ctx context.Context, t isolatedTask, restate *restateSystem) (result page.WorkflowRun, err error) {
	service := httptest.NewServer(http.HandlerFunc(increment))
	defer service.Close()
	startWeir := func(dir string) (workflowServer, error) {
		return (&weirSystem{binary: t.Weir, module: t.Guest}).serveWorkflows(ctx, dir, t.Tasks, service.URL)
	}
	startRestate := func(dir string) (workflowServer, error) { return restate.start(ctx, dir, service.URL) }
	measure := func(start func(string) (workflowServer, error), loads []workflowLoad) (rates []page.WorkflowRates, err error) {
		err = withServer(t.Dir, start, func(s workflowServer) error {
			for _, load := range loads {
				r, err := load.measure(ctx, s, 0, time.Duration(t.Seconds)*time.Second)
				if err != nil {
					return fmt.Errorf("%+v: %w", load, err)
				}
				fmt.Printf("%+v: %+.1f\n", load, r)
				rates = append(rates, r)
			}
			return nil
		})
		return rates, err
	}
	compared := []workflowLoad{{functionSteps, 3, 1}, {requestSteps, 3, 1}, {requestSteps, 3, 64}, {functionSteps, 3, 64}}
	theirs, err := measure(startRestate, compared)
	if err != nil {
		return result, fmt.Errorf("restate: %w", err)
	}
	ours, err := measure(startWeir, append(compared, workflowLoad{functionSteps, 10, 64}, workflowLoad{functionSteps, 1000, 64}))
	if err != nil {
		return result, fmt.Errorf("weir: %w", err)
	}
	titles := map[string]string{functionSteps: "Function calls", requestSteps: "HTTP calls"}
	for i, load := range compared {
		result.Rows = append(result.Rows, page.WorkflowRow{Steps: titles[load.workflow], Connections: load.connections, Weir: ours[i], Restate: theirs[i]})
	}
	short, long := ours[len(compared)], ours[len(compared)+1]
	result.ShortStep, result.LongStep, result.Waiting = 1e6/short.PerCPUSecond/10, 1e6/long.PerCPUSecond/1000, float64(t.Waiting)
	err = withServer(t.Dir, startWeir, func(s workflowServer) (err error) {
		result.WaitingBytes, err = measureWaiting(ctx, s, t.Waiting)
		return err
	})
	return result, err
}

// withServer starts a system in a new directory, which it keeps only if use fails.
func withServer(parent string, start func(dir string) (workflowServer, error), use func(workflowServer) error) error {
	dir, err := os.MkdirTemp(parent, "workflows-")
	if err != nil {
		return err
	}
	s, err := start(dir)
	if err != nil {
		return err
	}
	if err := errors.Join(use(s), s.stop()); err != nil {
		return fmt.Errorf("%w; see %s", err, dir)
	}
	return os.RemoveAll(dir)
}

// workflowLoad is a closed loop in which each connection starts a run and waits for its result.
type workflowLoad struct {
	workflow           string
	steps, connections int
}

func (l workflowLoad) measure(ctx context.Context, s workflowServer, round int, pass time.Duration) (page.WorkflowRates, error) {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: l.connections}, Timeout: stall}
	defer client.CloseIdleConnections()
	if _, err := l.run(ctx, client, s, fmt.Sprint("warm", round), pass/callWarmPart); err != nil {
		return page.WorkflowRates{}, err
	}
	before, beforeErr := metersOf(s.pids())
	millis, err := l.run(ctx, client, s, fmt.Sprint("pass", round), pass)
	after, afterErr := metersOf(s.pids())
	if err := errors.Join(beforeErr, err, afterErr); err != nil {
		return page.WorkflowRates{}, err
	}
	row := measured(before, after, millis)
	return page.WorkflowRates{PerSecond: row.PerSecond, PerCPUSecond: 1e3 / row.cpu(), P99: row.P99}, nil
}

// run checks every result, and returns the sorted latencies in milliseconds.
func (l workflowLoad) run(ctx context.Context, client *http.Client, s workflowServer, name string, d time.Duration) ([]float64, error) {
	times, start := make([][]float64, l.connections), time.Now()
	group, ctx := errgroup.WithContext(ctx)
	for i := range times {
		group.Go(func() error {
			for n := 1; n == 1 || time.Since(start) < d; n++ {
				id, want, from := fmt.Sprintf("%s-%d-%d-%d.%d", name, l.steps, l.connections, i, n), l.steps, time.Now()
				if l.workflow == functionSteps {
					want *= n // the connection's runs share a counter
				}
				got, err := calls.Post(ctx, client, s.runURL(l.workflow, id), strconv.Itoa(l.steps))
				if err != nil {
					return err
				}
				if got != strconv.Itoa(want) {
					return fmt.Errorf("run %s returned %s, want %d", id, got, want)
				}
				times[i] = append(times[i], time.Since(from).Seconds()*1e3)
			}
			return nil
		})
	}
	err := group.Wait()
	return slices.Sorted(slices.Values(slices.Concat(times...))), err
}

// measureWaiting starts runs that wait for a day, and returns the growth of resident memory per run.
func measureWaiting(ctx context.Context, s workflowServer, runs int64) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	before, err := meters(s.pids()[0])
	for batch := int64(0); batch < runs/launchBatch && err == nil; batch++ {
		_, err = calls.Post(ctx, http.DefaultClient, s.runURL("launch", fmt.Sprint(batch)), strconv.Itoa(launchBatch))
	}
	for started := ""; started != fmt.Sprint(runs) && err == nil; {
		started, err = calls.Post(ctx, http.DefaultClient, s.runURL("hit", "waiting"), "0")
		err = errors.Join(err, pause(ctx, look))
	}
	after, afterErr := meters(s.pids()[0])
	return (after.resident - before.resident) / float64(runs), errors.Join(err, afterErr)
}
