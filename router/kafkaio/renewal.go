package kafkaio

import (
	"context"
	"maps"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// An ingress does not join its group, so Kafka deletes each offset offsets.retention.minutes after
// its last commit. Weir therefore commits it again after a third of that time.
const (
	minRenewal     = time.Minute / 3  // for Kafka's shortest retention
	defaultRenewal = 10 * time.Minute // if the setting cannot be read
	maxRenewal     = time.Hour
)

// renewalPace caches the interval between renewals for one cluster.
type renewalPace struct {
	lock     chan struct{} // capacity 1: guards the fields below
	interval time.Duration
	asked    time.Time
}

func newRenewalPace() *renewalPace {
	return &renewalPace{lock: make(chan struct{}, 1), interval: defaultRenewal}
}

// get returns the interval. If the cluster does not report its retention, the last value stays.
func (p *renewalPace) get(ctx context.Context, adm *kadm.Client) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, minRenewal)
	defer cancel()
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	case <-ctx.Done():
		return minRenewal
	}
	if time.Since(p.asked) < defaultRenewal {
		return p.interval
	}
	cluster, err := adm.BrokerMetadata(ctx)
	if err != nil || len(cluster.Brokers) == 0 {
		return minRenewal // ask again soon
	}
	brokers, err := adm.DescribeBrokerConfigs(ctx, cluster.Brokers[0].NodeID)
	if err != nil && ctx.Err() != nil {
		return minRenewal
	}
	p.asked = time.Now()
	for _, broker := range brokers {
		for _, c := range broker.Configs {
			if minutes, _ := strconv.Atoi(c.MaybeValue()); c.Key == "offsets.retention.minutes" && minutes > 0 {
				p.interval = min(time.Duration(minutes), maxRenewal/minRenewal) * minRenewal
			}
		}
	}
	return p.interval
}

// renewOffsets queues the checkpointed offsets for commitOffsets at each interval, until ctx ends.
func (i *Ingress) renewOffsets(ctx context.Context, pace *renewalPace, adm *kadm.Client) {
	for backoff.Sleep(ctx, minRenewal) && backoff.Sleep(ctx, pace.get(ctx, adm)-minRenewal) {
		if i.Delay() != "" && i.idleWatch.Load() != nil {
			continue // only the watcher connects during an outage
		}
		i.mu.Lock()
		maps.DeleteFunc(i.checkpointed, func(key partitionKey, p router.Position) bool {
			src := i.sources[key]
			return src == nil || i.topicDeleted(src, p)
		})
		maps.Copy(i.offsets, i.checkpointed)
		i.mu.Unlock()
		token(i.dirty)
		token(i.used)
	}
}

// renewOffsets commits the offsets of a sleeping job at each interval, until ctx ends. The first
// commit comes early, because the job may have been asleep for long under another JobManager.
func (o *OffsetWatcher) renewOffsets(ctx context.Context, group string, w *offsetWatch) {
	adm, failing := kadm.NewClient(o.client), false
	for wait := minRenewal; backoff.Sleep(ctx, wait); {
		o.mu.Lock()
		positions, outage := maps.Clone(w.positions), o.err != nil
		maps.DeleteFunc(positions, func(key partitionKey, _ router.Position) bool { _, read := w.partitions[key]; return !read })
		o.mu.Unlock()
		wait = minRenewal
		if outage || len(positions) == 0 {
			continue
		}
		err := w.cluster.Verify(ctx, o.client)
		if err == nil {
			err = adm.CommitAllOffsets(ctx, group, offsetsOf(positions))
		}
		if err != nil && !failing && ctx.Err() == nil {
			o.log.Warn("cannot renew the consumer group's offsets for a sleeping job; they may expire", "group", group, "err", err)
		}
		failing = err != nil
		if !failing || !kconn.Retriable(err) {
			wait = o.renewal.get(ctx, adm)
		}
	}
}

// background runs f until stop is called, which waits for it.
func background(ctx context.Context, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}
