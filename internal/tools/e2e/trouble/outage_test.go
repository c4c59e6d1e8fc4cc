//go:build e2e

package trouble

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestAJobLeavesATaskManagerWithoutAWayToKafkaAndSaysWhenNobodyHasOne(t *testing.T) {
	broker := startBroker(t, t.TempDir())
	rpc, err := loopback.Free(1)
	if err != nil {
		t.Fatal(err)
	}
	env := []string{"WEIR_JOIN_TOKEN=a token for tests that is long enough", "WEIR_CHECKPOINT_STORAGE=" + t.TempDir()}
	manager, _ := startRole(t, []string{"jobmanager", "--rpc", rpc[0]}, broker.Address(), env...)
	startRole(t, []string{"taskmanager", "--name", "cut", "--jobmanager", rpc[0]}, "127.0.0.1:1", env...)
	await := func(wanted func(*jobmanager.JobView) bool) {
		t.Helper()
		if err := manager.WaitJob(t.Context(), "counter", wanted); err != nil {
			t.Fatal(err)
		}
	}
	folder := job(t, fmt.Sprintf(counter, ", parallelism: 1", "embedded", "", "embedded", ""))
	if out, err := manager.Command(t.Context(), folder, "deploy", "--timeout", "3m"); err != nil {
		t.Fatal(err, out)
	}
	await(func(v *jobmanager.JobView) bool { return strings.Contains(v.Waiting, "does not answer cut") })

	startRole(t, []string{"taskmanager", "--name", "whole", "--jobmanager", rpc[0]}, broker.Address(), env...)
	await(func(v *jobmanager.JobView) bool { return v.State == jobmanager.Running && v.Waiting == "" })
	c := client(t, broker)
	produce(t, c, "ann", "5")
	if got := first(t, c, "counts"); got != "5" {
		t.Fatalf("counts has %q", got)
	}

	if err := broker.Pause(); err != nil {
		t.Fatal(err)
	}
	await(func(v *jobmanager.JobView) bool { return strings.Contains(v.Waiting, "does not answer whole") })
	if err := broker.Resume(); err != nil {
		t.Fatal(err)
	}
	await(func(v *jobmanager.JobView) bool { return v.State == jobmanager.Running && v.Waiting == "" })
}
