package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/elector"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	brokerSession = 9 * time.Second // Kafka's default broker.session.timeout.ms
	resumeLimit   = 5 * time.Second
	allSeeds      = "localhost:9092,localhost:9093,localhost:9094"
)

// freezer is a three-broker cluster on a virtual clock, behind a proxy that can freeze one broker.
type freezer struct {
	*kfake.Cluster
	direct     kconn.Dial
	frozen     atomic.Int32 // node ID, or -1
	blockDials bool         // as a TLS handshake or a lost host does
}

func newFreezer(t *testing.T) *freezer {
	f := &freezer{}
	t.Cleanup(func() { time.Sleep(time.Second) }) // lets the proxy drain
	f.Cluster, f.direct = kafkatest.Virtual(t, kfake.NumBrokers(3), kfake.Ports(9092, 9093, 9094), kfake.SeedTopics(3, "t"))
	f.frozen.Store(-1)
	for p := range int32(3) {
		noError(t, f.MoveTopicPartition("t", p, p))
	}
	return f
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (f *freezer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	frozen := func() bool { return strings.HasSuffix(address, fmt.Sprint(9092+f.frozen.Load())) }
	if frozen() && f.blockDials {
		backoff.Sleep(ctx, 10*time.Second)
		return nil, errors.Join(ctx.Err(), context.DeadlineExceeded)
	}
	client, proxy := net.Pipe()
	if frozen() {
		return client, nil // writes block
	}
	server, err := f.direct(ctx, network, address)
	if err != nil {
		return nil, err
	}
	forward := func(to, from net.Conn) {
		defer to.Close()
		for buf := make([]byte, 4096); ; {
			n, err := from.Read(buf)
			if err == nil && !frozen() {
				time.Sleep(time.Millisecond) // without latency, immediate retries stop the virtual clock
				_, err = to.Write(buf[:n])
			}
			if err != nil {
				return
			}
		}
	}
	go forward(server, proxy)
	go forward(proxy, server)
	return client, nil
}

// fence freezes a broker and removes it when its session expires. It returns the time of removal.
func (f *freezer) fence(t *testing.T, node int32) time.Time {
	f.frozen.Store(node)
	time.AfterFunc(brokerSession, func() {
		if err := f.RemoveNode(node); err != nil {
			t.Error(err)
		}
	})
	return time.Now().Add(brokerSession)
}

func runInBackground(t *testing.T, run func(context.Context) error) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := run(t.Context()); err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
	})
}

// pollValues returns the values of the next n or more records.
func pollValues(t *testing.T, in *Ingress, n int) (values []string) {
	t.Helper()
	for timeout := time.After(5 * time.Minute); len(values) < n; {
		if fetch := in.Poll(100); fetch != nil {
			for _, r := range fetch.Records {
				values = append(values, string(r.Value))
			}
			continue
		}
		select {
		case <-in.Ready():
		case <-timeout:
			t.Fatalf("got %d of %d records", len(values), n)
		}
	}
	return values
}

// roundTrips returns a function that commits records to all partitions and reads them back.
func (f *freezer) roundTrips(t *testing.T, seeds string, library bool) func() {
	cluster := functions.Cluster{Address: seeds}
	e, err := OpenEgress(EgressConfig{Cluster: cluster, Dial: f.dial, Library: library})
	noError(t, err)
	lane := newLane(e, "lane")
	t.Cleanup(func() { noError(t, errors.Join(lane.Close(), e.Close())) })
	in, err := OpenIngress(IngressConfig{
		Ingress: functions.Ingress{ID: "in", Cluster: cluster, Topics: []functions.IngressTopic{{Topic: "t"}}},
		Tasks:   1, Dial: f.dial, Library: library,
	})
	noError(t, err)
	runInBackground(t, in.Run)
	noError(t, lane.Recover(t.Context(), false, 0, nil, nil))
	var number uint64
	return func() {
		const records = 20
		number++
		var outbox []byte
		for key := range byte(records) {
			outbox = router.AppendEgress(outbox, &router.EgressRecord{Topic: []byte("t"), Key: []byte{key}, Value: fmt.Append(nil, number)})
		}
		noError(t, lane.Publish(t.Context(), number, [][]byte{outbox}))
		if got := pollValues(t, in, records); strings.Join(got, "") != strings.Repeat(fmt.Sprint(number), records) {
			t.Fatalf("outbox %d was read as %v", number, got)
		}
	}
}

func TestFrozenBrokerInputAndOutputResume(t *testing.T) {
	for name, c := range map[string]struct {
		seeds               string
		library, blockDials bool
	}{
		"all seeds":     {seeds: allSeeds},
		"one seed":      {seeds: kafkatest.Address},
		"aliased seeds": {seeds: strings.ReplaceAll(allSeeds, "localhost", "127.0.0.1")},
		"blocked dials": {seeds: allSeeds, blockDials: true},
		"library":       {seeds: allSeeds, library: true},
	} {
		for node := range int32(3) {
			t.Run(fmt.Sprint(name, "/", node), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFreezer(t)
					f.blockDials = c.blockDials
					roundTrip := f.roundTrips(t, c.seeds, c.library)
					roundTrip()
					roundTrip()
					moved := f.fence(t, node)
					for range 5 {
						roundTrip()
					}
					if took := time.Since(moved); took < 0 || took > resumeLimit {
						t.Errorf("resumed %v after the leaders moved", took)
					}

					f.frozen.Store(-1)
					_, _, err := f.AddNode(node, 9092+int(node))
					noError(t, errors.Join(err, f.MoveTopicPartition("t", 0, node)))
					roundTrip() // needs the broker that was evicted
				})
			})
		}
	}
}

func (f *freezer) client(t *testing.T, seeds string, dial kconn.Dial) *kgo.Client {
	opts, err := kconn.Options(functions.Cluster{Address: seeds}, nil, "test", kconn.NewMonitor(slog.New(slog.DiscardHandler)), dial)
	noError(t, err)
	cl, err := kgo.NewClient(opts...)
	noError(t, err)
	t.Cleanup(cl.Close)
	_, err = kconn.Metadata(t.Context(), cl, nil)
	noError(t, err)
	return cl
}

func TestFrozenSeedDoesNotBlockANewClient(t *testing.T) {
	for node := range int32(3) {
		synctest.Test(t, func(t *testing.T) {
			f := newFreezer(t)
			moved := f.fence(t, node)
			time.Sleep(brokerSession)
			f.client(t, allSeeds, f.dial)
			if took := time.Since(moved); took > resumeLimit {
				t.Errorf("broker %d is frozen: the first request took %v", node, took)
			}
		})
	}
}

func TestFrozenBrokerBehindALoadBalancer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFreezer(t)
		cl := f.client(t, "localhost:1", func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == "localhost:1" {
				address = fmt.Sprint("localhost:", 9093+f.frozen.Load())
			}
			return f.dial(ctx, network, address)
		})
		moved := f.fence(t, 0)
		time.Sleep(brokerSession)
		_, err := cl.SeedBrokers()[0].RetriableRequest(t.Context(), kmsg.NewPtrMetadataRequest())
		if took := time.Since(moved); err != nil || took > resumeLimit {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestSlowBrokerIsNotTreatedAsFrozen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFreezer(t)
		cl := f.client(t, allSeeds, f.dial)
		f.ControlKey(int16(kmsg.ListGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
			f.DropControl()
			f.SleepControl(func() { time.Sleep(8 * time.Second) })
			return nil, nil, false
		})
		_, err := cl.Broker(1).Request(t.Context(), kmsg.NewPtrListGroupsRequest())
		noError(t, err)
	})
}

func TestSlowBootstrapAliasIsNotTreatedAsFrozen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFreezer(t)
		var slowDials atomic.Int32 // that were left to finish
		cl := f.client(t, "127.0.0.1:9092", func(ctx context.Context, network, address string) (net.Conn, error) {
			if strings.HasPrefix(address, "127.") {
				if !backoff.Sleep(ctx, 3*time.Second) {
					return nil, ctx.Err()
				}
				slowDials.Add(1)
			}
			return f.dial(ctx, network, address)
		})
		before := slowDials.Load()
		second, err := kgo.NewClient(cl.Opts()...)
		noError(t, err)
		defer second.Close()
		for n := 1; second.Ping(t.Context()) != nil; n++ {
			if n == 20 || kconn.Pause(t.Context(), n) != nil {
				t.Fatal("the second client never connects")
			}
		}
		if after := slowDials.Load(); before == 0 || after == before {
			t.Errorf("the clients completed %d and %d slow dials; each must complete one", before, after-before)
		}
	})
}

func TestIdleFetchIsNotTreatedAsFrozen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFreezer(t)
		f.roundTrips(t, allSeeds, false)()
		requests := f.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Observe: true, Count: -1})
		time.Sleep(6 * router.DiscoveryInterval)
		if n := requests.Hits(); n > 3*6 {
			t.Errorf("3 idle clients sent %d Metadata requests in 6 discovery intervals", n)
		}
	})
}

// A new coordinator restarts the session timers, so the leader has one session to find it.
func TestFrozenCoordinatorDoesNotEndALeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFreezer(t)
		f.ControlKey(int16(kmsg.JoinGroup), func(req kmsg.Request) (kmsg.Response, error, bool) {
			// kfake's timers keep running while the coordinator is frozen.
			req.(*kmsg.JoinGroupRequest).SessionTimeoutMillis += int32(brokerSession.Milliseconds())
			return nil, nil, false
		})
		lost, resign, err := elector.New(elector.ElectorConfig{
			Cluster: functions.Cluster{Address: kafkatest.Address}, Name: "weir-test-jobmanager", Process: "127.0.0.1:1", ID: "first",
			Log: slog.New(slog.DiscardHandler), Dial: f.dial,
		}).Campaign(t.Context())
		noError(t, err)
		t.Cleanup(resign)
		time.Sleep(time.Minute)
		f.fence(t, f.CoordinatorFor("weir-test-jobmanager"))
		select {
		case <-lost:
			t.Error("the leadership was lost")
		case <-time.After(time.Minute):
		}
	})
}

// A partition leader holds a transactional write until the coordinator has confirmed it.
func TestRequestThatWaitsForAFrozenBrokerIndirectlyIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFreezer(t)
		cl := f.client(t, allSeeds, f.dial)
		f.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			return nil, nil, true // no response, once
		})
		moved := f.fence(t, 2)
		req := kmsg.NewPtrProduceRequest()
		req.TimeoutMillis = 10_000
		_, err := cl.Broker(1).RetriableRequest(t.Context(), req)
		if took := time.Since(moved); err != nil || took < 0 || took > resumeLimit {
			t.Errorf("%v after the leaders moved: %v", took, err)
		}
	})
}
