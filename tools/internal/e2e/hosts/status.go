package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	controlPort, dataPort = 8088, 8089 // as in the manual
	// requestTimeout is how long a client waits before it tries another server.
	requestTimeout = 2 * time.Second
)

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}

// exchange returns the status and body of a response, or the status 0 and the error's text.
func exchange(ctx context.Context, timeout time.Duration, method, url, body string, header http.Header) (int, string) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	request.Header = header
	response, err := httpClient.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(bytes.TrimSpace(text))
}

func controlURL(host string) string { return fmt.Sprint("http://", ip(host), ":", controlPort) }

func (c *cluster) get(ctx context.Context, host, path string) (int, string) {
	return exchange(ctx, requestTimeout, http.MethodGet, controlURL(host)+path, "", http.Header{"Authorization": {"Bearer " + c.admin}})
}

// query decodes the response of the first JobManager that succeeds.
func (c *cluster) query(ctx context.Context, path string, into any) (err error) {
	for _, host := range jobManagers {
		status, body := c.get(ctx, host, path)
		if status == http.StatusOK {
			return json.Unmarshal([]byte(body), into)
		}
		err = errors.Join(err, fmt.Errorf("%s %s: %d %s", host, path, status, body))
	}
	return err
}

// leader returns the only JobManager that is ready.
func (c *cluster) leader(ctx context.Context) (string, error) {
	ready := slices.DeleteFunc(slices.Clone(jobManagers), func(host string) bool {
		status, _ := c.get(ctx, host, "/readyz")
		return status != http.StatusOK
	})
	if len(ready) != 1 {
		return "", fmt.Errorf("want one ready JobManager, got %v", ready)
	}
	return ready[0], nil
}

func otherJobManager(host string) string { return jobManagers[1-slices.Index(jobManagers, host)] }

// terms returns a number that grows whenever a JobManager becomes the leader. Unlike polling, the
// log misses no short term.
func (c *cluster) terms(host string) int {
	text, _ := os.ReadFile(c.logPath(host)) // launch has created it
	return bytes.Count(text, []byte("jobmanager leads"))
}

// checkElection returns an error while a JobManager leads without having heard from the election's service.
// It is ready meanwhile, but may yet find that its session has expired.
func (c *cluster) checkElection() error {
	for _, host := range jobManagers {
		if text, _ := os.ReadFile(c.logPath(host)); leadsInDoubt(string(text)) {
			return fmt.Errorf("%s does not know yet whether it is still the leader", host)
		}
	}
	return nil
}

func leadsInDoubt(log string) bool {
	_, since, doubted := strings.CutLast(log, "remaining leader unless")
	return doubted && !strings.Contains(since, "still the leader") && !strings.Contains(since, "lost leadership")
}

// checkReady accepts a ready server, and a standby that names the leader.
func (c *cluster) checkReady(ctx context.Context, host string) error {
	status, body := c.get(ctx, host, "/readyz")
	if status == http.StatusOK || status == http.StatusServiceUnavailable &&
		slices.Contains(jobManagers, host) && strings.Contains(body, ip(otherJobManager(host)).String()+":") {
		return nil
	}
	return fmt.Errorf("%s /readyz: %d %s", host, status, body)
}

type hostFault struct{ Dependency, Cause string }

// faults returns the faults of every registered TaskManager.
func (c *cluster) faults(ctx context.Context) (map[string][]hostFault, error) {
	var list []struct {
		Name   string
		Faults []hostFault
	}
	err := c.query(ctx, "/v1/taskmanagers", &list)
	faults := map[string][]hostFault{}
	for _, tm := range list {
		faults[tm.Name] = tm.Faults
	}
	return faults, err
}

// checkHosts returns nil if all five servers are in the cluster and healthy.
func (c *cluster) checkHosts(ctx context.Context) error {
	for _, host := range servers {
		if err := c.checkReady(ctx, host); err != nil {
			return err
		}
	}
	if _, err := c.leader(ctx); err != nil {
		return err
	}
	faults, err := c.faults(ctx)
	if err != nil {
		return err
	}
	for _, host := range taskManagers {
		if list, registered := faults[host]; !registered || len(list) > 0 {
			return fmt.Errorf("%s is not registered, or has faults: %v", host, list)
		}
	}
	return nil
}

func (c *cluster) view(ctx context.Context, name string) (view jobmanager.JobView, err error) {
	err = c.query(ctx, "/v1/jobs/"+name, &view)
	return view, err
}

// placement returns the TaskManager of each task, or an error unless all tasks run.
func (c *cluster) placement(ctx context.Context, name string) (hosts []string, _ error) {
	view, err := c.view(ctx, name)
	if err != nil {
		return nil, err
	}
	for _, task := range view.TaskStates {
		if task.State == "running" {
			hosts = append(hosts, task.TaskManager)
		}
	}
	if view.State != jobmanager.Running || len(hosts) != view.Parallelism {
		return nil, fmt.Errorf("job %s is %s, with tasks on %v: %s", name, view.State, hosts, view.Error)
	}
	return hosts, nil
}

// describe saves what an operator would see.
func (c *cluster) describe(ctx context.Context, title string) error {
	file, err := c.openLog("status")
	if err != nil {
		return err
	}
	fmt.Fprintf(file, "=== %s %s\n", time.Now().Format(time.TimeOnly), title)
	server := "jm1"
	for _, host := range servers {
		status, body := c.get(ctx, host, "/readyz")
		fmt.Fprintln(file, host, "/readyz", status, body)
		if status == http.StatusOK && slices.Contains(jobManagers, host) {
			server = host
		}
	}
	lines := []string{"taskmanagers"}
	for name := range c.jobs {
		lines = append(lines, "jobs "+name, "events "+name)
	}
	for _, line := range lines {
		cmd := c.command(ctx, "weir "+line+" --timeout 2s", "WEIR_SERVER="+controlURL(server), "WEIR_TOKEN="+c.admin)
		cmd.Stdout, cmd.Stderr = file, file
		_ = cmd.Run() // its errors are part of the description
	}
	return file.Close()
}
