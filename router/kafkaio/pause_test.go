package kafkaio_test

import (
	"fmt"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/router/routertest"
)

func TestAPausedPartitionResumesWithoutLoss(t *testing.T) {
	for _, library := range []bool{false, true} {
		t.Run(fmt.Sprint("library=", library), func(t *testing.T) {
			_, k := fake(t)
			k.Create(t, "in", 2)
			in, err := kafkaio.OpenIngress(kafkaio.IngressConfig{
				Tasks: 1, Library: library, Ingress: functions.Ingress{ID: "in", Cluster: k.cluster(), Topics: []functions.IngressTopic{{Topic: "in"}}},
			})
			if err != nil {
				t.Fatal(err)
			}
			_, done := run(t, in)
			var written, read [2]int
			write := func(partition int32) {
				k.Write(t, "in", routertest.Record{Partition: partition, Value: []byte("x")})
				written[partition]++
			}
			catchUp := func(partition int) {
				for read[partition] < written[partition] {
					if f := in.Poll(100); f != nil {
						read[f.Partition.ID] += len(f.Records)
						continue
					}
					select {
					case <-in.Ready():
					case err := <-done:
						t.Fatalf("ingress ended after %v of %v records: %v", read, written, err)
					}
				}
			}
			write(0)
			catchUp(0)
			in.Pause(router.Partition{Topic: "in"}, true)
			for range 8 {
				write(0)
				write(1)
				catchUp(1)
			}
			if read[0] > 4 { // fetches in progress may still deliver
				t.Errorf("read %d records of the paused partition", read[0])
			}
			in.Pause(router.Partition{Topic: "in"}, false)
			if catchUp(0); read != written {
				t.Errorf("read %v of %v records", read, written)
			}
		})
	}
}
