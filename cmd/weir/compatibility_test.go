package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestEditingANamespaceDoesNotRepeatOutput(t *testing.T) {
	s := newSecured(t)
	s.startWithKafka()
	deploy := func(token, namespace, topic, flags, want string) string {
		t.Helper()
		s.writeOrders(namespace, "}\n---\nkind: io.statefun.kafka.v1/egress\nspec: {id: out, address: embedded, create: 1, topic: "+topic)
		return s.weir(token, "deploy "+namespace+".yaml"+flags, want)
	}
	deploy(firstToken, "red", "out", "", "version 1")
	deploy(firstToken, "blue", "out", "", "error.*orders@red also reads topic in and writes to topic out.*--savepoint")
	deploy(firstToken, "green", "other", "", "version 1")
	if out := deploy(s.token("admin", "blue"), "blue", "out", " --dry-run", "orders"); strings.Contains(out, "@red") {
		t.Errorf("the output names a job that the caller cannot see: %s", out)
	}
	s.weir(firstToken, "stop orders@red --savepoint --name move", "move")
	deploy(firstToken, "blue", "out", "", "error.*orders@red also reads")
	deploy(firstToken, "blue", "out", " --savepoint move", "version 1")
	deploy(firstToken, "pink", "out", " --namespace pink", "may repeat its output")
	deploy(firstToken, "pink", "out", "", "already deployed")
}

// backdateRecords removes the fields that 0.2.0 did not write from the records of the job "orders".
func (s *secured) backdateRecords() {
	paths, err := filepath.Glob(filepath.Join(s.dir, "data", "checkpoints", "registry", "orders", "0*"))
	s.check(err)
	for _, path := range paths {
		text, _, err := checkpoint.OpenText("weir-job", 2, readFile(s.t, path))
		s.check(err)
		if !strings.Contains(string(text), `"namespaced"`) {
			continue // already backdated
		}
		text = regexp.MustCompile(`,"namespaced":true|,"knowsCompatibility":true|,"writer":"\w+"`).ReplaceAll(text, nil)
		s.check(os.WriteFile(path, checkpoint.SealText("weir-job", 2, text), 0o600))
	}
}

func TestStoredJobKeepsItsRules(t *testing.T) {
	s := newSecured(t)
	restart := s.startWithKafka(s.backdateRecords)
	s.writeOrders("red", "")
	plain := string(readFile(t, filepath.Join(s.dir, "red.yaml")))
	for _, n := range []int{10, 20} {
		write(t, s.dir, fmt.Sprint(n, ".yaml"), strings.Replace(plain, "topic: in,", fmt.Sprintf("topic: in, key: value.n / %d,", n), 1))
	}
	write(t, s.dir, "new.yaml", strings.Replace(string(readFile(t, filepath.Join(s.dir, "20.yaml"))), "name: orders,", "name: orders, compatibility: 0.4.0,", 1))
	step := func(line, want, rules string) {
		t.Helper()
		s.weir(firstToken, line, want)
		job, err := s.client(firstToken, s.url).WaitForJob(t.Context(), time.Minute, "orders", true)
		s.check(err)
		var versions []jobmanager.VersionView
		s.check(s.client(firstToken, s.url).Get(t.Context(), &versions, "v1", "jobs", "orders", "versions"))
		spec := versions[slices.IndexFunc(versions, func(v jobmanager.VersionView) bool { return v.Current })].Spec
		if got := spec.Compatibility + " " + spec.Ingresses[0].Topics[0].Compatibility; got != rules {
			t.Fatalf("after weir %s, version %d and its topic have the rules %q, want %q", line, job.Version, got, rules)
		}
	}
	const old = "0.2.0 0.2.0"
	step("deploy 10.yaml", "version 1", " ")
	restart("")
	step("deploy 10.yaml", "already deployed", old)
	step("scale orders --parallelism 2", "orders", old)
	step("deploy 20.yaml", "rules of 0.2.0", old)
	restart("")
	step("deploy new.yaml", "version 4", "0.4.0 ")
	step("deploy 10.yaml", "version 5", "0.4.0 ")
	step("rollback orders --to 3", "version 3", old)
	s.weir(firstToken, "stop orders --savepoint --name move", "move")
	s.weir(firstToken, "delete orders", "orders")
	step("deploy 20.yaml --savepoint move", "rules of 0.2.0", old)
}
