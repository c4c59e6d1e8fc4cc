package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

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
	step := func(line, want string, oldVersions int) {
		t.Helper()
		_, err := s.client(firstToken, s.url).WaitForJob(t.Context(), time.Minute, "orders", true)
		s.check(err)
		s.weir(firstToken, line, want)
		if got := strings.Count(s.weir(firstToken, "jobs orders -o json", ""), `"compatibility": "0.2.0"`); got != oldVersions {
			t.Fatalf("after weir %s, %d versions have the old rules, want %d", line, got, oldVersions)
		}
	}
	s.weir(firstToken, "deploy 10.yaml", "version 1")
	restart("")
	step("deploy 10.yaml", "already deployed", 1)
	step("scale orders --parallelism 2", "orders", 2)
	step("deploy 20.yaml", "add compatibility: 0.2.0", 2)
	restart("")
	step("rollback orders", "version 2", 2)
	step("scale orders --parallelism 1", "orders", 3)
}
