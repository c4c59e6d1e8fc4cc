package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	// callers is the number of concurrent requests when all jobs are called.
	callers = 8
	// waitLimit bounds each wait for a server.
	waitLimit = 5 * time.Minute
)

var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}, Timeout: waitLimit}

// job is one application. Its module has the same number.
type job struct {
	number    int
	namespace string
	module    string // path
	settings  string // further fields of the job's spec
	topics    bool   // from topic inNUMBER to outNUMBER
	url       string // of its function, without a key
	calls     int
}

// newJobs builds a module for each job, and spreads the jobs over the namespaces.
func (b *bench) newJobs(ctx context.Context, p program, count int) ([]*job, error) {
	jobs := make([]*job, count)
	for i := range jobs {
		jobs[i] = &job{number: i, namespace: fmt.Sprint("team", i%namespaces), module: b.apps.path(p, i)}
	}
	return jobs, b.apps.build(ctx, p, count)
}

func (j *job) path() string {
	return fmt.Sprintf("/v1/namespaces/%s/jobs/job%d", j.namespace, j.number)
}

// deploy uploads the module, and creates or updates the job.
func (j *job) deploy(ctx context.Context, s *binary.Server) error {
	module, err := os.ReadFile(j.module)
	if err != nil {
		return err
	}
	response, err := send(ctx, http.MethodPost, s.URL+"/v1/modules", module, "Content-Type", "application/wasm")
	if err != nil {
		return err
	}
	var uploaded struct{ Digest string }
	if err := json.Unmarshal(response, &uploaded); err != nil {
		return err
	}
	spec := fmt.Sprintf("{kind: weir.v1/job, spec: {name: job%d, namespace: %s, %s}}\n---\n{kind: weir.v1/module, spec: {file: %q}}\n",
		j.number, j.namespace, j.settings, uploaded.Digest)
	if j.topics {
		spec += fmt.Sprintf(`---
{kind: io.statefun.kafka.v1/ingress, spec: {id: in, address: embedded, topics: [{topic: in%d, create: 1, targets: [team/app%[1]d]}]}}
---
{kind: io.statefun.kafka.v1/egress, spec: {id: out, address: embedded, topic: out%[1]d, create: 1}}
`, j.number)
	}
	j.url = fmt.Sprintf("%s/n/%s/in/team/app%d/", s.DataPlane, j.namespace, j.number)
	_, err = send(ctx, http.MethodPut, s.URL+j.path(), []byte(spec), "Content-Type", "application/yaml")
	return err
}

// call adds 1 to the counter and checks the reply.
func (j *job) call(ctx context.Context, headers ...string) error {
	reply, err := send(ctx, http.MethodPost, j.url+"key", []byte("1"), append(headers, "Content-Type", "application/json")...)
	if err != nil {
		return err
	}
	j.calls++
	if want := strconv.Itoa(j.number + j.calls); string(bytes.TrimSpace(reply)) != want {
		return fmt.Errorf("%w: %s replied %s, want %s", errWrongCount, j.url, reply, want)
	}
	return nil
}

// deployAll deploys jobs in order.
func deployAll(ctx context.Context, s *binary.Server, jobs []*job) error {
	for _, j := range jobs {
		if err := j.deploy(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func callAll(ctx context.Context, jobs []*job) error {
	return forEach(ctx, jobs, func(ctx context.Context, j *job) error { return j.call(ctx) })
}

func forEach(ctx context.Context, jobs []*job, do func(context.Context, *job) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(callers)
	for _, j := range jobs {
		group.Go(func() error { return do(ctx, j) })
	}
	return group.Wait()
}

// awaitState waits until all jobs of a server are in a state.
func awaitState(ctx context.Context, s *binary.Server, state string) error {
	return retry(ctx, time.Second, func() error {
		var jobs []jobmanager.JobView
		if err := s.Get(ctx, "/v1/jobs", &jobs); err != nil {
			return err
		}
		for _, j := range jobs {
			if string(j.State) != state {
				return fmt.Errorf("job %s is %s, not %s", j.Name, j.State, state)
			}
		}
		return nil
	})
}

// send returns the body of a successful response. headers are pairs of a name and a value.
func send(ctx context.Context, method, url string, body []byte, headers ...string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, url, response.Status, text)
	}
	return text, err
}
