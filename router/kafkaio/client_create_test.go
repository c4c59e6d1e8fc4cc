package kafkaio_test

import (
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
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

func TestACreatedTopicIsVisibleDespiteLaggingMetadata(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1))
	defer cluster.Close()
	port := netip.MustParseAddrPort(cluster.ListenAddrs()[0]).Port()
	var asked atomic.Int32
	cluster.ControlKey(int16(kmsg.Metadata), func(request kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		topics := request.(*kmsg.MetadataRequest).Topics
		if len(topics) == 0 || asked.Add(1) > 3 {
			return nil, nil, false
		}
		stale := request.ResponseKind().(*kmsg.MetadataResponse)
		stale.Brokers = []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: int32(port)}}
		stale.Topics = []kmsg.MetadataResponseTopic{{Topic: topics[0].Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code}}
		return stale, nil, true
	})
	c, err := kafkaio.OpenClient(functions.Cluster{Address: cluster.ListenAddrs()[0]}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Create(t.Context(), "clicks", 2, nil); err != nil {
		t.Fatal(err)
	}
	if d, err := c.Describe(t.Context(), "clicks"); err != nil || len(d.Partitions) != 2 {
		t.Errorf("Describe returned %+v, %v; want 2 partitions", d, err)
	}
}
