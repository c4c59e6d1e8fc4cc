package kafkaio_test

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/router/routertest"
)

func TestAPartitionIsCaughtUpOnlyAfterItsLastRecordIsPolled(t *testing.T) {
	_, k := fake(t)
	k.Create(t, "in", 2)
	for _, partition := range []int32{0, 0, 1, 1} {
		k.Write(t, "in", routertest.Record{Partition: partition, Value: []byte("x")})
	}
	in, err := kafkaio.OpenIngress(kafkaio.IngressConfig{
		Tasks: 1, Ingress: functions.Ingress{ID: "in", Cluster: k.cluster(), Topics: []functions.IngressTopic{{Topic: "in"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	_, done := run(t, in)
	for unread := [2]int{2, 2}; unread != [2]int{}; {
		if f := in.Poll(1); f != nil {
			unread[f.Partition.ID] -= len(f.Records)
		} else {
			select {
			case <-in.Ready():
			case err := <-done:
				t.Fatal(err)
			}
		}
		for id, n := range unread {
			if got := in.CaughtUp(router.Partition{Topic: "in", ID: int32(id)}); got != (n == 0) {
				t.Fatalf("partition %d has %d unread records, but CaughtUp is %v", id, n, got)
			}
		}
	}
}
