package jobmanager

import "sync"

// Limits for the webhook requests of one namespace. An expression can take tens of megabytes, so
// most requests wait.
const (
	maxWebhooksPending = 256
	maxWebhooksRunning = 4
)

// webhookQueues keeps the webhook requests of one namespace from crowding out those of another. The
// zero value is ready for use.
type webhookQueues struct {
	mu          sync.Mutex
	byNamespace map[string]*webhookQueue
}

type webhookQueue struct {
	pending int // guarded by webhookQueues.mu
	running chan struct{}
}

// submit runs work on another goroutine. It returns false if the namespace's queue is full.
func (w *webhookQueues) submit(namespace string, work func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byNamespace == nil {
		w.byNamespace = map[string]*webhookQueue{}
	}
	q := w.byNamespace[namespace]
	if q == nil {
		q = &webhookQueue{running: make(chan struct{}, maxWebhooksRunning)}
		w.byNamespace[namespace] = q
	}
	if q.pending == maxWebhooksPending {
		return false
	}
	q.pending++
	go func() {
		q.running <- struct{}{}
		work()
		<-q.running
		w.mu.Lock()
		defer w.mu.Unlock()
		if q.pending--; q.pending == 0 {
			delete(w.byNamespace, namespace)
		}
	}()
	return true
}
