package kafkaio

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
)

func newWaker(env connector.Env) connector.Waker {
	all := watchersOf(env)
	return func(ctx context.Context, _ *functions.Job, in *functions.Ingress, positions []router.Position) error {
		watcher, release, err := all.acquire(in.Cluster)
		if err != nil {
			return err
		}
		defer release()
		return watcher.Await(ctx, in, positions)
	}
}

// watchers shares one OffsetWatcher among the ingresses of a process that have equal addresses, TLS
// and SASL settings. Equal secret references are equal credentials, because env resolves them all.
type watchers struct {
	env connector.Env

	mu        sync.Mutex // guards byCluster and the users of its values
	byCluster map[string]*sharedWatcher
}

type sharedWatcher struct {
	*OffsetWatcher
	users   int
	stop    context.CancelFunc
	stopped chan struct{}
}

// watchersKey is the key of the watchers in connector.Kafka.Shared.
type watchersKey struct{}

func watchersOf(env connector.Env) *watchers {
	w := &watchers{env: env, byCluster: map[string]*sharedWatcher{}}
	if env.Kafka.Shared == nil {
		return w
	}
	first, _ := env.Kafka.Shared.LoadOrStore(watchersKey{}, w)
	return first.(*watchers)
}

// acquire returns the watcher of a cluster as a job names it. It runs until its last release.
func (w *watchers) acquire(spec functions.Cluster) (_ *OffsetWatcher, release func(), _ error) {
	encoded, err := json.Marshal(spec)
	if err != nil {
		return nil, nil, err
	}
	key := string(encoded)
	w.mu.Lock()
	defer w.mu.Unlock()
	shared := w.byCluster[key]
	if shared == nil {
		if shared, err = w.start(spec); err != nil {
			return nil, nil, err
		}
		w.byCluster[key] = shared
	}
	shared.users++
	return shared.OffsetWatcher, func() { w.release(key, shared) }, nil
}

func (w *watchers) start(spec functions.Cluster) (*sharedWatcher, error) {
	cluster, _, err := resolveCluster(w.env, spec)
	if err != nil {
		return nil, err
	}
	log := cmp.Or(w.env.Log, slog.New(slog.DiscardHandler))
	watcher, err := NewOffsetWatcher(WatchConfig{Cluster: cluster, Secrets: clusterSecrets(w.env, cluster)}, w.env.Kafka.OwnTopics, log)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	shared := &sharedWatcher{OffsetWatcher: watcher, stop: stop, stopped: make(chan struct{})}
	go func() {
		defer close(shared.stopped)
		watcher.Run(ctx)
	}()
	return shared, nil
}

func (w *watchers) release(key string, shared *sharedWatcher) {
	w.mu.Lock()
	shared.users--
	unused := shared.users == 0
	if unused {
		delete(w.byCluster, key)
	}
	w.mu.Unlock()
	if unused {
		shared.stop()
		<-shared.stopped
	}
}
