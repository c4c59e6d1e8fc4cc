package adapters

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// AwaitInput returns the function with which a JobManager watches the ingresses of sleeping jobs.
func (a *Set) AwaitInput() func(context.Context, *functions.Job, *functions.Ingress, []router.Position) error {
	return (&inputWatchers{set: a, kafka: map[string]*sharedWatcher{}}).await
}

// inputWatchers shares one Kafka client among the sleeping jobs that have the same namespace and
// connection settings.
type inputWatchers struct {
	set *Set

	mu    sync.Mutex // guards kafka and the users of its values
	kafka map[string]*sharedWatcher
}

type sharedWatcher struct {
	*kafkaio.OffsetWatcher
	key     string
	users   int
	stop    context.CancelFunc
	running sync.WaitGroup
}

func (w *inputWatchers) await(ctx context.Context, job *functions.Job, in *functions.Ingress, positions []router.Position) error {
	if !in.Kafka() {
		raw := *in // without expressions, because a record that they reject is work too
		raw.Topics = nil
		for _, t := range in.Topics {
			raw.Topics = append(raw.Topics, functions.IngressTopic{Topic: t.Topic, Targets: t.Targets})
		}
		source, err := w.set.Ingress(&taskmanager.IngressRequest{Job: job.Name, Spec: &raw, Tasks: 1, Positions: positions, Started: true, Log: w.set.Log})
		if err != nil {
			return err
		}
		return router.AwaitRecord(ctx, source)
	}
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
	cluster, _, err := w.set.cluster(spec)
	if err != nil {
		return nil, err
	}
	watcher, err := kafkaio.NewOffsetWatcher(kafkaio.WatchConfig{Cluster: cluster, Secrets: w.set.secrets(cluster)}, w.set.Config.OwnTopics(), w.set.Log)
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
