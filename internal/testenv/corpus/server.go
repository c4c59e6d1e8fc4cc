package corpus

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

const (
	casesPerJob = 128
	maxRefusals = 8
	timeLimit   = 10 * time.Minute // compiling the guest is slow under the race detector
)

// Server is a weir server process that has the inputs of some cases.
type Server struct {
	*world
	binary, url    string
	jobs, refusals int
}

// Start runs a weir binary of any release until the test ends. guest is built from testdata/guest.
func Start(t *testing.T, binary string, guest []byte, cases []Case) *Server {
	addresses, err := loopback.Free(1)
	check(t, err)
	s := &Server{world: newWorld(t, cases), binary: binary, url: "http://" + addresses[0]}
	check(t, os.WriteFile(filepath.Join(s.dir, "guest.wasm"), guest, 0o600))
	cmd := exec.Command(binary, "server", "--data=data", "--listen="+addresses[0], "--data-plane=127.0.0.1:0", "--kafka="+s.broker, "--log-level=error")
	cmd.Dir, cmd.Stderr = s.dir, os.Stderr
	gone, err := child.Start(cmd)
	check(t, err)
	t.Cleanup(func() { check(t, child.Kill(cmd, gone)) })
	api := apiclient.New(s.url)
	check(t, apiclient.Poll(t.Context(), time.Minute, apiclient.PollInterval, func() (bool, error) { return api.Get(t.Context(), nil, "readyz") == nil, nil }))
	return s
}

// Run runs all cases with a compatibility setting, which may be empty.
func (s *Server) Run(compatibility string) Results {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeLimit)
	defer cancel()
	var all, unusable []int
	for i := range s.cases {
		all = append(all, i)
	}
	for batch := range slices.Chunk(all, casesPerJob) {
		unusable = append(unusable, s.runJob(ctx, batch, compatibility)...)
	}
	outcomes, results := s.collect(ctx), Results{}
	for i, c := range s.cases {
		absent := dropped
		if slices.Contains(unusable, i) {
			absent = refused
		}
		for row := range c.rows {
			results[c.id()] = append(results[c.id()], cmp.Or(outcomes[[2]int{i, row}], absent))
		}
	}
	return results
}

// runJob runs cases as one job. If the deployment fails, it bisects them and returns those at fault.
func (s *Server) runJob(ctx context.Context, batch []int, compatibility string) (unusable []int) {
	s.jobs++
	name := fmt.Sprint("job", s.jobs)
	check(s.t, os.WriteFile(filepath.Join(s.dir, "module.yaml"), s.moduleYAML(name, batch, compatibility), 0o600))
	deploy := exec.CommandContext(ctx, s.binary, "deploy", "module.yaml", "--server="+s.url, "--timeout="+timeLimit.String())
	deploy.Dir = s.dir
	if output, err := deploy.CombinedOutput(); err != nil && len(batch) == 1 {
		s.t.Logf("%s is refused: %s", s.cases[batch[0]].name, output)
		s.refusals++
		if s.refusals > maxRefusals {
			s.t.Fatal("too many deployments failed; check the server and the generated module.yaml")
		}
		return batch
	} else if err != nil {
		half := len(batch) / 2
		return slices.Concat(s.runJob(ctx, batch[:half], compatibility), s.runJob(ctx, batch[half:], compatibility))
	}
	api := apiclient.New(s.url)
	check(s.t, apiclient.Poll(ctx, timeLimit, apiclient.PollInterval, func() (bool, error) {
		var job struct{ State, Error string }
		err := api.Get(ctx, &job, "v1", "jobs", name)
		if job.Error != "" {
			err = fmt.Errorf("%s: %s", name, job.Error)
		}
		return job.State == "finished", err
	}))
	return nil
}

// moduleYAML gives each job its own namespace, because all have the same functions.
func (s *Server) moduleYAML(name string, batch []int, compatibility string) (text []byte) {
	add := func(kind string, spec settings) {
		body, err := json.Marshal(spec)
		check(s.t, err)
		text = fmt.Appendf(text, "---\nkind: %s\nspec: %s\n", kind, body)
	}
	const egress = "io.statefun.kafka.v1/egress"
	invalid, registry := settings{"deadLetter": outputTopic}, settings{"url": s.registry}
	add("weir.v1/job", settings{"name": name, "namespace": name, "parallelism": 1})
	add("weir.v1/module", settings{"file": "guest.wasm", "deadLetter": outputTopic, "retry": settings{"attempts": 1}})
	add(egress, settings{"id": "out", "address": "embedded", "topic": outputTopic})
	ingress := settings{"id": "in", "address": "embedded", "bounded": settings{"type": "latest"}, "invalid": invalid}
	var topics []settings
	for _, i := range batch {
		c, id := &s.cases[i], caseName(i)
		topic := settings{"valueType": "case/" + id, "targets": []string{"corpus/" + cmp.Or(c.function, "echo")}}
		out := settings{"id": id, "address": "embedded", "topic": outputTopic, "format": c.encodes, "subject": id, "schemaRegistry": registry}
		maps.Copy(topic, c.topic)
		if compatibility != "" && c.encodes == "avro" {
			out["compatibility"] = compatibility
		} else if compatibility != "" {
			topic["compatibility"] = compatibility
		}
		if c.encodes != "" {
			add(egress, out)
		} else if c.schema != "" {
			ingress["schemaRegistry"] = registry
		}
		if c.header != "" {
			topic["id"], topic["path"], topic["invalid"] = id, s.file(i), invalid
			add("weir.v1/file", topic)
		} else {
			topic["topic"], topics = id, append(topics, topic)
		}
	}
	if len(topics) > 0 {
		ingress["topics"] = topics
		add("io.statefun.kafka.v1/ingress", ingress)
	}
	return text
}
