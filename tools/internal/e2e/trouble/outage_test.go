//go:build e2e

package trouble

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestAJobLeavesATaskManagerWithoutAWayToKafkaAndSaysWhenNobodyHasOne(t *testing.T) {
	broker := startBroker(t, t.TempDir())
	path, err := binary.Find()
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := binary.StartCluster(t.Context(), binary.ClusterConfig{
		Path: path, Dir: t.TempDir(), Kafka: broker.Address(), Log: t.Output(), TaskManagers: 1,
		Customize: func(m *binary.Member) error {
			if m.Role == binary.TaskManager && m.Index == 0 {
				m.Kafka = "127.0.0.1:1" // tm1 cannot reach the broker
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Close(); err != nil {
			t.Error(err)
		}
	})
	manager := cluster.JobManagers[0]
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
	await(func(v *jobmanager.JobView) bool { return strings.Contains(v.Waiting, "does not answer tm1") })

	if err := cluster.AddTaskManagers(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	await(func(v *jobmanager.JobView) bool { return v.State == jobmanager.Running && v.Waiting == "" })
	c := client(t, broker)
	produce(t, c, "ann", "5")
	if got := first(t, c, "counts"); got != "5" {
		t.Fatalf("counts has %q", got)
	}

	if err := broker.Pause(); err != nil {
		t.Fatal(err)
	}
	await(func(v *jobmanager.JobView) bool { return strings.Contains(v.Waiting, "does not answer tm2") })
	if err := broker.Resume(); err != nil {
		t.Fatal(err)
	}
	await(func(v *jobmanager.JobView) bool { return v.State == jobmanager.Running && v.Waiting == "" })
}
