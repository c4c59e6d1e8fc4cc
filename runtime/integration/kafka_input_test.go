package integration_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// kafkaInput is the topic "in" of a kfake cluster on an in-memory network, for synctest. Jobs read it
// through the real Kafka ingress.
type kafkaInput struct {
	t                    *testing.T
	library              bool
	network              kfake.VirtualNetwork
	address              string
	plain, transactional *kgo.Client
}

func onBothKafkaClients(t *testing.T, partitions int32, test func(*testing.T, *kafkaInput)) {
	for _, library := range []bool{false, true} {
		t.Run(fmt.Sprint("library=", library), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newKafkaInput(t, partitions, library)) })
		})
	}
}

func newKafkaInput(t *testing.T, partitions int32, library bool) *kafkaInput {
	k := &kafkaInput{t: t, library: library}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(22092), kfake.ListenFn(k.network.Listen), kfake.SeedTopics(partitions, "in"))
	k.check(err)
	t.Cleanup(cluster.Close)
	k.address = cluster.ListenAddrs()[0]
	k.plain, k.transactional = k.client(), k.client(kgo.TransactionalID("batch"), kgo.TransactionTimeout(15*time.Minute))
	return k
}

func (k *kafkaInput) check(err error) {
	if k.t.Helper(); err != nil {
		k.t.Fatal(err)
	}
}

func (k *kafkaInput) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(k.address), kgo.Dialer(k.network.DialContext), kgo.DefaultProduceTopic("in"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerBatchMaxBytes(16<<10))...)
	k.check(err)
	k.t.Cleanup(client.Close)
	return client
}

// start starts a cluster whose services are all down.
func (k *kafkaInput) start(module runtimetest.Module) *runtimetest.Cluster {
	c := runtimetest.New(k.t, runtimetest.NewBroker(1, "out", "dead"))
	c.Modules["v1"], c.Configure = module, k.configure
	c.Start()
	c.Ready()
	return c
}

func (k *kafkaInput) configure(config *taskmanager.Config) {
	config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
		spec := *r.Spec
		spec.Cluster, spec.Group = functions.Cluster{Address: k.address}, ""
		return kafkaio.OpenIngress(kafkaio.IngressConfig{
			Ingress: spec, Task: r.Task, Tasks: r.Tasks, Positions: r.Positions, Started: r.Started, Dial: k.network.DialContext, Library: k.library,
		})
	}
	config.CallService = func(context.Context, *router.ServiceRequest) (router.ServiceResponse, error) {
		return router.ServiceResponse{Status: 503}, nil
	}
}

// write produces a record with the value 1 for each timestamp.
func (k *kafkaInput) write(client *kgo.Client, partition int32, key string, times ...int64) {
	k.t.Helper()
	var records []*kgo.Record
	for _, at := range times {
		records = append(records, &kgo.Record{Partition: partition, Key: []byte(key), Value: []byte("1"), Timestamp: time.UnixMilli(at)})
	}
	k.check(client.ProduceSync(k.t.Context(), records...).FirstErr())
}

func (k *kafkaInput) growTo(partitions int32) {
	responses, err := kadm.NewClient(k.plain).UpdatePartitions(k.t.Context(), int(partitions), "in")
	k.check(err)
	k.check(responses.Error())
	k.plain.ForceMetadataRefresh()
	k.transactional.ForceMetadataRefresh()
	time.Sleep(100 * time.Millisecond)
}
