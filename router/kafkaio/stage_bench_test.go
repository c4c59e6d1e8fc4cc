package kafkaio

import (
	"encoding/binary"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

func BenchmarkOutboxIntoBatches(b *testing.B) {
	var box []byte
	const records = 1000
	for n := range records {
		box = router.AppendEgress(box, &router.EgressRecord{Topic: []byte("out"), Key: binary.BigEndian.AppendUint64(nil, uint64(n)), Value: make([]byte, 100)})
	}
	e := &Egress{}
	topics := map[string]*topic{
		"out":       {Topic: topiclog.Topic{Name: "out", Leaders: make([]int32, 4)}, maxBytes: defaultMaxBytes},
		markerTopic: {Topic: topiclog.Topic{Name: markerTopic, Leaders: make([]int32, markerPartitions)}, maxBytes: defaultMaxBytes},
	}
	e.topics.Store(newTopics(topics))
	l := newLane(e, "lane")
	b.ReportAllocs()
	b.SetBytes(int64(len(box)))
	number := uint64(0)
	for b.Loop() {
		number++
		if err := l.stage(b.Context(), number, [][]byte{box}); err != nil {
			b.Fatal(err)
		}
		for _, p := range l.staged {
			for _, one := range p.batches {
				one.Seal(l.who, 0)
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*records), "ns/record")
}
