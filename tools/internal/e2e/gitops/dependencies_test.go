//go:build kubernetes

package gitops

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// late is a job whose namespace, topic and secret arrive after it.
var late = job{"late", "job00"}

const (
	defaultPolicy = `{"brokers":[]}`
	serviceYAML   = `---
kind: weir.v1/service
spec: {id: bank, url: "http://%s", headers: {Authorization: "Bearer ${file:late/bank}"}}
`
	optOut = "kustomize.toolkit.fluxcd.io/substitute: disabled"
)

// lateDependencies applies a job once, and then supplies what it needs, one thing at a time.
func (s *scenario) lateDependencies(t *testing.T) {
	git := repository{t.TempDir(), s.registry, s.interval}
	git.addTeam(t, late.team)
	module := fmt.Sprintf(moduleYAML, late.name, late.topic(), s.interval)
	module = strings.NewReplacer("-in, create: 2,", "-in,", "parallelism: 1", "parallelism: 1, compatibility: 0.7.0").Replace(module)
	git.commitModule(t, late, first, module+fmt.Sprintf(serviceYAML, s.registry.address))
	printed := read(t, git.file(late))
	s.kubectl(t, "create", "namespace", late.namespace())
	apply := func(manifest string) {
		write(t, git.file(late), s.flux(t, "substitute", manifest))
		s.kubectl(t, "apply", "--filename="+git.file(late))
	}

	apply(printed)
	s.awaitLate(t, outcome{ready: "False", reason: "Retrying", text: "no WeirNamespace"}, "InProgress")
	s.kubectl(t, "apply", "--filename="+git.dir)
	s.awaitLate(t, outcome{ready: "False", reason: "Retrying", text: "service-credentials"}, "InProgress")
	if s.quiet > patience {
		s.awaitLate(t, outcome{ready: "False", reason: "Refused", text: "service-credentials"}, "Failed")
	}
	s.awaitMetric(t, "0")
	s.site.addSecret(t, late.team, "bank", "s3cret")
	s.awaitEvent(t, "unknown-topic")
	s.createTopic(t, late.topic()+"-in")
	s.awaitLate(t, running(1), "Current")
	s.awaitMetric(t, "1")

	apply(strings.Replace(printed, optOut, "other: annotation", 1))
	s.awaitLate(t, outcome{ready: "False", reason: "Refused", text: "without a credential", version: 1}, "Failed")
	s.awaitEvent(t, "without a credential")
	s.kubectl(t, "delete", "--filename="+git.file(late), "--timeout=6m")

	if quota := get[jobmanager.QuotaView](t, s, "/v1/quotas/late"); quota.Limits.State != 10<<30 {
		t.Errorf("the quota is %+v", quota.Limits)
	}
	if view := get[struct{ Effective access.Policy }](t, s, "/v1/policies/late"); len(view.Effective[access.Broker]) > 0 {
		t.Errorf("the policy is %v; want the default %s", view.Effective, defaultPolicy)
	}
}

// flux runs a manifest through Flux's libraries.
func (s *scenario) flux(t *testing.T, verb, manifest string) string {
	t.Helper()
	if s.fluxPath == "" {
		var err error
		s.fluxPath, err = child.Build(t.Context(), "tools/flux", ".", "flux")
		must(t, err)
	}
	cmd := exec.CommandContext(t.Context(), s.fluxPath, verb)
	cmd.Stdin, cmd.Stderr = strings.NewReader(manifest), os.Stderr
	out, err := cmd.Output()
	must(t, err)
	return string(out)
}

// awaitLate waits for an outcome of the late job, and checks what Flux makes of it.
func (s *scenario) awaitLate(t *testing.T, want outcome, health string) {
	t.Helper()
	s.awaitResources(t, "!bystander", map[job]outcome{late: want})
	manifest, err := s.cluster.Output(t.Context(), "kubectl", "get", "weirjob", late.name, "--namespace="+late.namespace(), "--output=json")
	must(t, err)
	if got := s.flux(t, "health", string(manifest)); got != health {
		t.Errorf("for Flux, the resource is %s; want %s: %s", got, health, manifest)
	}
}

// awaitEvent waits until kubectl describe shows an event with a text.
func (s *scenario) awaitEvent(t *testing.T, text string) {
	t.Helper()
	eventually(t, func() error {
		out, err := s.cluster.Output(t.Context(), "kubectl", "describe", "weirjob", late.name, "--namespace="+late.namespace())
		_, shown, _ := strings.Cut(string(out), "\nEvents:")
		if err == nil && !strings.Contains(shown, text) {
			return fmt.Errorf("want %q in:\n%s", text, out)
		}
		return err
	})
}

func (s *scenario) awaitMetric(t *testing.T, value string) {
	t.Helper()
	eventually(t, func() error {
		_, body := s.call(t, http.MethodGet, "/metrics")
		var values []string
		for line := range strings.Lines(string(body)) {
			if strings.HasPrefix(line, "weir_gitops_resource_ready{") && strings.Contains(line, `resource="team-late/job00"`) {
				values = append(values, strings.Fields(line)[1])
			}
		}
		if len(values) != 1 || values[0] != value {
			return fmt.Errorf("the resource's readiness has the values %v; want %s", values, value)
		}
		return nil
	})
}

func (s *scenario) createTopic(t *testing.T, name string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.brokers))
	must(t, err)
	defer client.Close()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}
	response, err := request.RequestWith(t.Context(), client)
	must(t, err)
	must(t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
}
