package kafkaio_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio"
)

func TestClientCreatesReplicatedTopics(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(3))
	defer cluster.Close()
	cluster.ControlKey(int16(kmsg.CreateTopics), func(request kmsg.Request) (kmsg.Response, error, bool) {
		topic := &request.(*kmsg.CreateTopicsRequest).Topics[0]
		topic.ReplicationFactor = max(topic.ReplicationFactor, 1) // Apache Kafka's default
		return nil, nil, false
	})
	c, err := kafkaio.OpenClient(functions.Cluster{Address: cluster.ListenAddrs()[0]}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Create(t.Context(), "clicks", 1, nil); err != nil {
		t.Fatal(err)
	}
	if replicas := cluster.TopicInfo("clicks").NumReplicas; replicas != 3 {
		t.Errorf("the topic has %d replicas, want 3", replicas)
	}
}
