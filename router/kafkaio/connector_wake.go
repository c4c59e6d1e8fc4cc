package kafkaio

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
)

func newWaker(env connector.Env) connector.Waker {
	return (&inputWatchers{env: env, kafka: map[string]*sharedWatcher{}}).await
}

// inputWatchers shares one Kafka client among the sleeping jobs that have the same namespace and
// connection settings.
type inputWatchers struct {
	env connector.Env

	mu    sync.Mutex // guards kafka and the users of its values
	kafka map[string]*sharedWatcher
}

type sharedWatcher struct {
	*OffsetWatcher
	key     string
	users   int
	stop    context.CancelFunc
	running sync.WaitGroup
}

func (w *inputWatchers) await(ctx context.Context, job *functions.Job, in *functions.Ingress, positions []router.Position) error {
	shared, err := w.acquire(job.Namespace, in.Cluster)
	if err != nil {
		return err
	}
	defer w.release(shared)
	return shared.Await(ctx, in, positions)
}

func (w *inputWatchers) acquire(namespace string, spec functions.Cluster) (*sharedWatcher, error) {
	if spec.Address == functions.EmbeddedCluster && spec.TLS == nil && spec.SASL == nil {
		namespace = "" // only the server's settings apply, so all namespaces can share the client
	}
	key, err := json.Marshal([]any{namespace, spec})
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if shared := w.kafka[string(key)]; shared != nil {
		shared.users++
		return shared, nil
	}
	cluster, _, err := resolveCluster(w.env, spec)
	if err != nil {
		return nil, err
	}
	watcher, err := NewOffsetWatcher(WatchConfig{Cluster: cluster, Secrets: clusterSecrets(w.env, cluster)}, w.env.Kafka.OwnTopics, w.env.Log)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	shared := &sharedWatcher{OffsetWatcher: watcher, key: string(key), users: 1, stop: stop}
	shared.running.Go(func() { watcher.Run(ctx) })
	w.kafka[shared.key] = shared
	return shared, nil
}

// release stops a watcher after its last user.
func (w *inputWatchers) release(shared *sharedWatcher) {
	w.mu.Lock()
	shared.users--
	unused := shared.users == 0
	if unused {
		delete(w.kafka, shared.key)
	}
	w.mu.Unlock()
	if unused {
		shared.stop()
		shared.running.Wait()
	}
}
