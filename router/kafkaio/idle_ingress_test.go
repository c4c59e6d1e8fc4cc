package kafkaio

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

// idleRig runs ingresses that share a watcher. own carries their connections, and shared the watcher's.
type idleRig struct {
	*ingressRig
	freezer     *freezer
	own, shared *link
	watcher     *OffsetWatcher
}

func withIdleRig(t *testing.T, test func(*testing.T, *idleRig)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFreezer(t)
		noError(t, errors.Join(f.CreateTopic("week-1", 1, nil), f.CreateTopic("week-2", 1, nil)))
		r := &idleRig{ingressRig: &ingressRig{Cluster: f.Cluster, t: t, dial: f.dial}, freezer: f, own: newLink(f.dial), shared: newLink(f.dial)}
		var err error
		r.watcher, err = NewOffsetWatcher(WatchConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Dial: r.shared.dial}, nil, slog.New(slog.DiscardHandler))
		noError(t, err)
		runInBackground(t, func(ctx context.Context) error { r.watcher.Run(ctx); return nil })
		test(t, r)
	})
}

// run starts an ingress in the group "g". ended receives the result of Run.
func (r *idleRig) run(ctx context.Context, topic functions.IngressTopic) (in *Ingress, ended chan error) {
	in, err := OpenIngress(IngressConfig{Tasks: 1, Dial: r.own.dial, Ingress: functions.Ingress{
		ID: "in", Group: "g", Cluster: functions.Cluster{Address: kafkatest.Address}, Topics: []functions.IngressTopic{topic},
	}})
	noError(r.t, err)
	in.acquireWatcher = func() (*OffsetWatcher, func(), error) { return r.watcher, func() {}, nil }
	ended = make(chan error, 1)
	var running sync.WaitGroup
	running.Go(func() { ended <- in.Run(ctx) })
	r.t.Cleanup(running.Wait)
	return in, ended
}

// idle starts an ingress of week-1, has it read one record, and waits until it is idle.
func (r *idleRig) idle() (*Ingress, chan error) {
	in, ended := r.run(r.t.Context(), functions.IngressTopic{Topic: "week-1"})
	r.write("week-1", "first")
	r.expect(in, "first")
	r.awaitIdle()
	return in, ended
}

func (r *idleRig) awaitIdle() {
	r.t.Helper()
	time.Sleep(3 * idleAfter)
	if n := r.own.open(); n > 0 {
		r.t.Fatalf("%d connections are still open", n)
	}
}

func TestIdleIngressesShareTheirRequests(t *testing.T) {
	withIdleRig(t, func(t *testing.T, r *idleRig) {
		var all []*Ingress
		for range 10 {
			in, _ := r.run(t.Context(), functions.IngressTopic{Topic: "week-1"})
			all = append(all, in)
		}
		for _, value := range []string{"a", "b"} {
			r.awaitIdle()
			requests := r.Fault(kfake.Fault{Observe: true, Count: -1})
			time.Sleep(time.Minute)
			if n := requests.Hits(); n == 0 || n > 40 {
				t.Errorf("10 idle ingresses caused %d requests in a minute", n)
			}
			r.write("week-1", value)
			written := time.Now()
			for _, in := range all {
				r.expect(in, value)
			}
			if took := time.Since(written); took > 30*time.Millisecond { // virtual, with 1 ms for each hop
				t.Errorf("the first record took %v", took)
			}
		}
	})
}

func TestIdleIngressReadsOnlyCommittedRecords(t *testing.T) {
	withIdleRig(t, func(t *testing.T, r *idleRig) {
		in, _ := r.idle()
		producer, err := kgo.NewClient(kgo.SeedBrokers(kafkatest.Address), kgo.Dialer(r.dial), kgo.TransactionalID("test"))
		noError(t, err)
		defer producer.Close()
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			value := map[kgo.TransactionEndTry]string{kgo.TryAbort: "aborted", kgo.TryCommit: "committed"}[end]
			noError(t, producer.BeginTransaction())
			noError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "week-1", Value: []byte(value)}).FirstErr())
			time.Sleep(time.Second)
			noError(t, producer.EndTransaction(t.Context(), end))
		}
		r.expect(in, "committed")
	})
}

func TestIdleIngressFindsNewPartitionsAndTopics(t *testing.T) {
	withIdleRig(t, func(t *testing.T, r *idleRig) {
		in, _ := r.run(t.Context(), functions.IngressTopic{Pattern: "week-.*"})
		grow := func() error {
			_, err := kadm.NewClient(r.client()).UpdatePartitions(t.Context(), 2, "week-1")
			return err
		}
		for n, change := range []func() error{grow, func() error { return r.CreateTopic("week-3", 1, nil) }} {
			r.awaitIdle()
			noError(t, change())
			time.Sleep(router.DiscoveryInterval)
			if positions, _ := in.Positions(); len(positions) != 3+n {
				t.Fatalf("the ingress has %d partitions, want %d", len(positions), 3+n)
			}
		}
		r.awaitIdle()
		noError(t, r.DeleteTopic("week-2"))
		time.Sleep(time.Minute)
		if deleted := in.DeletedTopics(); len(deleted) != 1 {
			t.Errorf("the deleted topics are %v", deleted)
		}
	})
}

func TestIdleIngressFailsWhenItsInputIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		lose func(*idleRig) error
		want error
	}{
		"deleted":   {func(r *idleRig) error { return r.DeleteTopic("week-1") }, router.ErrTopicGone},
		"recreated": {func(r *idleRig) error { return errors.Join(r.DeleteTopic("week-1"), r.CreateTopic("week-1", 1, nil)) }, router.ErrTopicGone},
		"truncated": {func(r *idleRig) error {
			r.shared.cut(refuseDial)
			defer r.shared.cut(nil)
			r.write("week-1", "lost")
			return r.DeleteRecords("week-1", 0, 2)
		}, router.ErrTruncated},
	} {
		t.Run(name, func(t *testing.T) {
			withIdleRig(t, func(t *testing.T, r *idleRig) {
				_, ended := r.idle()
				noError(t, c.lose(r))
				time.Sleep(time.Minute)
				if len(ended) == 0 {
					t.Fatal("the ingress still runs")
				}
				if err := <-ended; !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}

// A partition must not count as idle for watermarks during an outage, which Delay prevents.
func TestIdleIngressReportsAnOutageWithoutConnecting(t *testing.T) {
	withIdleRig(t, func(t *testing.T, r *idleRig) {
		in, _ := r.idle()
		if e := in.Extents(); in.Delay() != "" || !in.CaughtUp(e[0].Start.Partition) || e[0].Readable != 1 {
			t.Errorf("an idle ingress has the delay %q and the extents %+v", in.Delay(), e)
		}
		r.shared.cut(refuseDial)
		r.write("week-1", "during")
		r.awaitIdle()
		if in.Delay() == "" {
			t.Error("the outage is not reported")
		}
		r.shared.cut(nil)
		r.expect(in, "during")
		if cause := in.Delay(); cause != "" {
			t.Errorf("after the outage, the delay is %q", cause)
		}
	})
}

func TestIdleIngressSurvivesTheLossOfItsSeed(t *testing.T) {
	withIdleRig(t, func(t *testing.T, r *idleRig) {
		noError(t, r.MoveTopicPartition("week-1", 0, 0))
		in, _ := r.idle()
		producer := r.client()
		noError(t, producer.Ping(t.Context()))
		r.freezer.fence(t, 0)
		time.Sleep(time.Minute)
		noError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "week-1", Value: []byte("moved")}).FirstErr())
		r.expect(in, "moved")
	})
}

func TestIdleIngressServesItsTask(t *testing.T) {
	withIdleRig(t, func(t *testing.T, r *idleRig) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		in, ended := r.run(ctx, functions.IngressTopic{Topic: "week-1"})
		r.awaitIdle()
		select {
		case <-in.Survey():
		case <-time.After(time.Second):
			t.Error("the survey does not complete")
		}

		r.awaitIdle()
		in.Load()
		time.Sleep(time.Second)
		if !in.Load().Done {
			t.Error("the initial load does not complete")
		}

		positions, _ := in.Positions()
		for offset, after := range []func(){func() { time.Sleep(time.Second) }, func() { stop(); noError(t, <-ended) }} {
			r.awaitIdle()
			positions[0].Offset = int64(offset + 1)
			in.Committed(positions)
			after()
			offsets, err := kadm.NewClient(r.client()).FetchOffsets(t.Context(), "g")
			if got, _ := offsets.Lookup("week-1", 0); err != nil || got.At != positions[0].Offset {
				t.Errorf("the group has offset %d, want %d: %v", got.At, positions[0].Offset, err)
			}
		}
	})
}

func TestWatchersAreSharedOnlyBetweenEqualSettings(t *testing.T) {
	t.Parallel()
	env := connector.Env{Kafka: connector.Kafka{Shared: &sync.Map{}}}
	acquire := func(address, user string) *OffsetWatcher {
		cluster := functions.Cluster{Address: address}
		if user != "" {
			cluster.SASL = &functions.SASL{Mechanism: "PLAIN", Username: user, Password: "${env:PASSWORD}"}
		}
		watcher, release, err := watchersOf(env).acquire(cluster) // without a watch, it does not connect
		noError(t, err)
		t.Cleanup(release)
		return watcher
	}
	distinct := map[*OffsetWatcher]bool{}
	for range 2 {
		for _, c := range [][2]string{{"127.0.0.1:1", ""}, {"127.0.0.1:2", ""}, {"127.0.0.1:1", "ann"}, {"127.0.0.1:1", "bob"}} {
			distinct[acquire(c[0], c[1])] = true
		}
	}
	if len(distinct) != 4 {
		t.Errorf("4 different settings have %d watchers", len(distinct))
	}
}
