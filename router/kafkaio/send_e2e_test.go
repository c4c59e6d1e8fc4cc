//go:build e2e

package kafkaio_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/weir-run/weir/router/kafkaio"
)

// openSends limits unacknowledged Sends, as a task does.
const openSends = 500

// Both implementations send continuously while the broker is killed and restarted, and once frozen.
// No record may be lost, and each key's records must stay in order.
func TestSendsSurviveBrokerKills(t *testing.T) {
	for _, g := range generations {
		t.Run(g.version, func(t *testing.T) {
			t.Parallel() // each waits for its own broker most of the time
			b := broker(t, g.version, g.port)
			ctx, cancel := context.WithTimeout(t.Context(), killPatience)
			defer cancel()
			k, stop := newKafka(t, b.Address()), make(chan struct{})
			flows := []*flow{{topic: "sent"}, {topic: "sent-by-library", library: true}}
			for _, f := range flows {
				k.Create(t, f.topic, 4)
				e := sendingBy(t, kafkaio.EgressConfig{Cluster: k.cluster(), Library: f.library, Topics: []kafkaio.EgressTopic{{Name: f.topic, Compression: "lz4"}}})
				f.sent = make(chan int, 1)
				go func() { f.sent <- sendUntil(ctx, t, e, f.topic, stop, &f.told) }()
			}
			for n := range brokerKills {
				for _, f := range flows {
					enough := f.told.Load() + 2*openSends
					until(t, "get on after the last kill", func(context.Context) bool { return f.told.Load() >= enough || t.Failed() })
				}
				if err := strike(ctx, b, n); err != nil {
					t.Fatal(err)
				}
			}
			close(stop)
			for _, f := range flows {
				want := <-f.sent
				t.Logf("%s: %d records, %d of them came twice", f.topic, want, arrived(t, k.Read(t, f.topic), want))
			}
		})
	}
}

// flow is the Sends of one implementation.
type flow struct {
	topic   string
	library bool
	told    atomic.Int64
	sent    chan int
}

// sendUntil sends 10 records at a time until stop is closed, waits for all acknowledgements, and
// returns the number of records. told counts the finished Sends.
func sendUntil(ctx context.Context, t *testing.T, e *kafkaio.Egress, topic string, stop chan struct{}, told *atomic.Int64) int {
	done := make(chan error, openSends)
	open, n := 0, 0
	for ending := false; !ending || open > 0; {
		if !ending && open < openSends {
			e.Send(numbered(topic, n, n+10), func(err error) { done <- err })
			n, open = n+10, open+1
			select {
			case <-stop:
				ending = true
			default:
			}
			continue
		}
		select {
		case err := <-done:
			told.Add(1)
			if open--; err != nil {
				t.Error(err)
			}
		case <-stop:
			ending, stop = true, nil
		case <-ctx.Done():
			t.Error(ctx.Err())
			return n
		}
	}
	return n
}
