package kafkaio

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/testenv/capped"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

func TestLibraryConsumerDecompressesAFetchInParts(t *testing.T) {
	if !capped.Run(t, 640<<20) {
		return
	}
	const partitions, records = 2, 100
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, "t"))
	defer cluster.Close()
	client, err := kgo.NewClient(append(recordbatch.ConsumerLimits(), kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RetryBackoffFn(kconn.Backoff),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(9<<20), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	zeros := make([]byte, 8<<20)
	for i := range int32(records) {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: i % partitions, Value: zeros}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	client.AddConsumeTopics("t")
	for next := [partitions]int64{}; next[0]+next[1] < records; {
		fetches := client.PollFetches(t.Context())
		if err := recordbatch.FetchError(fetches); err != nil {
			t.Fatal(err)
		}
		for r := range fetches.RecordsAll() {
			if r.Offset != next[r.Partition] {
				t.Fatalf("partition %d: offset %d, want %d", r.Partition, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
		}
	}
}

func TestMillionsOfHeadersAreRefusedOnBothPaths(t *testing.T) {
	record := kmsg.Record{Headers: make([]kmsg.Header, recordbatch.MaxHeaders+1)}
	response := fetchOf(t, stored{codec: "zstd", records: []kmsg.Record{record}})
	in, src := single(t)
	if _, _, err := polled(in, src, response, 10); err == nil || !strings.Contains(err.Error(), "headers") {
		t.Errorf("own reader: %v", err)
	}
	parsed, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, response, new(recordbatch.FetchLimit), nil)
	if !errors.Is(parsed.Err, kgo.ErrMaxDecompress) {
		t.Errorf("library: %v", parsed.Err)
	}
}
