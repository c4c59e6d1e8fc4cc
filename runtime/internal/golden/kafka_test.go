package golden

import (
	"archive/zip"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

func outbox(number uint64) router.Pending {
	r := &router.EgressRecord{Topic: []byte("out"), Key: []byte("k"), Value: fmt.Append(nil, number), Time: time.Now().UnixMilli()}
	return router.Pending{Number: number, Outbox: [][]byte{router.AppendEgress(nil, r)}}
}

// Each broker's log has outboxes 1 and 2 with their markers. The cookie was taken between them.
func TestLanesResumeFromMarkersAndCookies(t *testing.T) {
	for dir, embedded := range map[string]bool{first + "lane": false, first + "embedded-lane": true, second + "lane": false} {
		t.Run(dir, func(t *testing.T) {
			log := must(zip.OpenReader(dir + "/kafka.zip"))
			defer log.Close()
			broker := must(kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: copyOf(t, log), Address: "127.0.0.1:0"}))
			defer broker.Close()
			egress := must(kafkaio.OpenEgress(kafkaio.EgressConfig{
				Cluster: functions.Cluster{Address: broker.Address()}, Embedded: embedded, Topics: []kafkaio.EgressTopic{{Name: "out"}},
			}))
			defer egress.Close()
			lane := must(egress.Lane("weir-ab12-cd34-0"))
			defer lane.Close()
			must(0, lane.Recover(t.Context(), true, 3, read(dir+"/cookie"), []router.Pending{outbox(2), outbox(3)}))

			client := must(kgo.NewClient(kgo.SeedBrokers(broker.Address()), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted())))
			defer client.Close()
			end := must(client.ProduceSync(t.Context(), &kgo.Record{Topic: "out", Value: []byte("end")}).First())
			var got []string
			for offset := int64(-1); offset < end.Offset; {
				for _, r := range client.PollFetches(t.Context()).Records() {
					got, offset = append(got, string(r.Value)), r.Offset
				}
			}
			same(t, got, []string{"1", "2", "3", "end"})
		})
	}
}
