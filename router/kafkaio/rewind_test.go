package kafkaio

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/router"
)

func TestRewindRefusesDeletedOffsets(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in"))
	noError(t, err)
	defer broker.Close()
	in := &functions.Ingress{Cluster: functions.Cluster{Address: broker.ListenAddrs()[0]}}
	env := serverEnv(hostenv.Env{}, in.Cluster)
	client, err := OpenJobClient(env, in.Cluster)
	noError(t, err)
	defer client.Close()
	for range 3 {
		_, _, err := client.Produce(t.Context(), &ProducedRecord{Topic: "in", Value: []byte("x")})
		noError(t, err)
	}
	noError(t, broker.DeleteRecords("in", 0, 2))
	for offset, want := range map[int64]error{1: router.ErrTruncated, 2: nil, 3: nil, 4: router.ErrTruncated} {
		to := []router.Position{{Partition: router.Partition{Topic: "in"}, Offset: offset}}
		if _, err := checkRewind(t.Context(), env, in, to); !errors.Is(err, want) {
			t.Errorf("offset %d: got %v, want %v", offset, err, want)
		}
	}
}
