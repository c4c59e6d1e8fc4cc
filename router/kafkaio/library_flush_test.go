package kafkaio

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A producer that is still busy with the last run sends before it is told to, as this one always does.
func TestARecordThatLeavesEarlyDoesNotSpeakForItsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := virtual(t, kfake.SeedTopics(1, "there"))
		cl, err := kgo.NewClient(kgo.SeedBrokers(virtualAddress), kgo.Dialer(dial), kgo.WithHooks(batching{}), kgo.DisableClientMetrics())
		if err != nil {
			t.Fatal(err)
		}
		w := libraryWriter{cl: cl}
		defer w.close()
		if err := w.flush(t.Context(), []*kgo.Record{{Topic: "there"}, {Topic: "absent"}}); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			t.Errorf("flush: %v, want %v", err, kerr.UnknownTopicOrPartition)
		}
	})
}
