package dispatch

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestWebhooksOfOneNamespaceDoNotBlockAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queues webhookQueues
		var red, blue atomic.Int32
		release := make(chan struct{})
		for range maxWebhooksPending + 10 {
			queues.submit("red", func() { red.Add(1); <-release })
		}
		queues.submit("blue", func() { blue.Add(1) })
		if synctest.Wait(); red.Load() != maxWebhooksRunning || blue.Load() != 1 {
			t.Errorf("%d red and %d blue requests started", red.Load(), blue.Load())
		}
		close(release)
		if synctest.Wait(); red.Load() != maxWebhooksPending || len(queues.byNamespace) != 0 {
			t.Errorf("%d red requests ran, and %d queues remain", red.Load(), len(queues.byNamespace))
		}
	})
}
