package kafkaio

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

func TestATopicIsGoneWhenItWasMissingForSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, _ := single(t)
		in.finder.ids["t"] = [16]byte{1}
		began := time.Now()
		for {
			_, err := in.absent(t.Context(), map[string]kconn.TopicMetadata{"t": {Err: kerr.UnknownTopicOrPartition}})
			if errors.Is(err, router.ErrTopicGone) {
				break
			}
			time.Sleep(lookInterval) // the rate at which failing partitions request refreshes
		}
		if took := time.Since(began); took != (goneRounds-1)*goneInterval {
			t.Errorf("it was given up after %v, want %v", took, (goneRounds-1)*goneInterval)
		}
	})
}

func TestAnOutageIsNoAnswerThatATopicIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, err := OpenEgress(EgressConfig{
			Cluster: functions.Cluster{Address: "127.0.0.1:1"},
			Dial:    func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("away") },
		})
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			time.Sleep(time.Hour)
			// Simulate a concurrent refresh.
			e.topics.Store(newTopics(map[string]*topic{"out": {Topic: topiclog.Topic{Name: "out"}}}))
		}()
		if got, err := e.topic(t.Context(), []byte("out")); err != nil || got.Name != "out" {
			t.Errorf("after an hour: %+v, %v", got, err)
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}

func virtualLane(t *testing.T, dial kconn.Dial, log *slog.Logger) *Lane {
	e, err := OpenEgress(EgressConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Dial: dial, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	l := newLane(e, "lane")
	t.Cleanup(func() {
		if err := errors.Join(l.Close(), e.Close()); err != nil {
			t.Error(err)
		}
	})
	return l
}

func TestAnOutageDoesNotMakeABrokerThatStartsRefuseRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"), kfake.MaxVersions(kversion.V3_9_0()))
		l := virtualLane(t, dial, nil)
		if err := l.Recover(t.Context(), false, 0, nil, nil); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		c.ControlKey(int16(kmsg.AddPartitionsToTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			if time.Since(began) > 20*time.Minute {
				c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.AddPartitionsToTxn}, Err: kerr.UnknownTopicOrPartition})
				c.DropControl()
				return nil, nil, false
			}
			c.KeepControl()
			return nil, errors.New("away"), true
		})
		if err := l.Publish(t.Context(), 1, nil); err != nil {
			t.Error(err)
		}
	})
}

// published returns a lane that has written an outbox to the topic out, and that outbox.
func published(t *testing.T) (*kfake.Cluster, *Lane, [][]byte) {
	t.Helper()
	c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
	l := virtualLane(t, dial, nil)
	box := [][]byte{router.AppendEgress(nil, &router.EgressRecord{Topic: []byte("out")})}
	if err := errors.Join(l.Recover(t.Context(), false, 0, nil, nil), l.Publish(t.Context(), 1, box)); err != nil {
		t.Fatal(err)
	}
	return c, l, box
}

func TestALaneDoesNotWaitForATopicThatIsDeleted(t *testing.T) {
	for _, deleted := range []string{"out", markerTopic} {
		t.Run(deleted, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, l, box := published(t)
				if err := c.DeleteTopic(deleted); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				if err := l.Publish(ctx, 2, box); !errors.Is(err, router.ErrRefused) || !strings.Contains(err.Error(), deleted) {
					t.Errorf("publish: %v, want %v that names %s", err, router.ErrRefused, deleted)
				}
				defer l.use()()
				if _, err := l.markers.fence(ctx, partitionKey{deleted, 0}); !errors.Is(err, kerr.UnknownTopicOrPartition) {
					t.Errorf("write to find the end: %v", err)
				}
				if _, err := l.e.bound(ctx, partitionKey{deleted, 0}, l.e.adm.ListEndOffsets); !errors.Is(err, kerr.UnknownTopicOrPartition) {
					t.Errorf("ask for the end: %v", err)
				}
			})
		})
	}
}

func TestALaneThatMayNotSeeATopicAnyMoreSaysSo(t *testing.T) {
	for _, hidden := range []string{"out", markerTopic} {
		t.Run(hidden, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, l, box := published(t)
				c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: hidden, Err: kerr.TopicAuthorizationFailed, Count: -1})
				// The partition has moved.
				c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: hidden, Err: kerr.NotLeaderForPartition})
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				if err := l.Publish(ctx, 2, box); !errors.Is(err, router.ErrRefused) || !errors.Is(err, kerr.TopicAuthorizationFailed) {
					t.Errorf("publish: %v", err)
				}
				if _, err := l.e.topic(ctx, []byte(hidden)); !errors.Is(err, kerr.TopicAuthorizationFailed) {
					t.Errorf("look for it: %v", err)
				}
				defer l.use()()
				if _, err := l.markers.fence(ctx, partitionKey{hidden, 0}); !errors.Is(err, kerr.TopicAuthorizationFailed) {
					t.Errorf("write to find the end: %v", err)
				}
			})
		})
	}
}

func TestARecoveryThatCannotWriteSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		var log bytes.Buffer
		l := virtualLane(t, dial, slog.New(slog.NewTextHandler(&log, nil)))
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: markerTopic, Err: kerr.NotEnoughReplicas, Count: 3 * stuckTries})
		if err := l.Recover(t.Context(), false, 0, nil, nil); err != nil {
			t.Fatal(err)
		}
		if said := strings.Count(log.String(), "no marker can be written"); said != 1 {
			t.Errorf("it was said %d times, want once:\n%s", said, log.String())
		}
	})
}

func TestALaneThatWaitsForAPartitionSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
		var log bytes.Buffer
		l := virtualLane(t, dial, slog.New(slog.NewTextHandler(&log, nil)))
		if err := l.Recover(t.Context(), false, 0, nil, nil); err != nil {
			t.Fatal(err)
		}
		for _, fault := range []kfake.Fault{
			{Keys: []kmsg.Key{kmsg.Produce}, Topic: "out", Err: kerr.NotEnoughReplicas, Count: 2 * stuckTries},
			{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "out", Partitions: []int32{0}, Err: kerr.LeaderNotAvailable, Count: 2 * stuckTries},
		} {
			c.Fault(fault)
			if err := l.e.look(t.Context()); err != nil {
				t.Fatal(err)
			}
			log.Reset()
			if err := l.Publish(t.Context(), l.done+1, [][]byte{router.AppendEgress(nil, &router.EgressRecord{Topic: []byte("out")})}); err != nil {
				t.Fatal(err)
			}
			said := log.String()
			if strings.Count(said, "output is waiting for a partition") != 1 || strings.Count(said, "output resumed") != 1 || !strings.Contains(said, fault.Err.Message) {
				t.Errorf("%s: it says\n%s", fault.Err.Message, said)
			}
		}
	})
}

func TestALaneFollowsABrokerToAnotherAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"), kfake.NumBrokers(2), kfake.Ports(9092, 9093))
		l := virtualLane(t, dial, nil)
		if err := errors.Join(l.Recover(t.Context(), false, 0, nil, nil), c.RemoveNode(1)); err != nil {
			t.Fatal(err)
		}
		if _, _, err := c.AddNode(1, 9094); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for p := range int32(markerPartitions) {
			if err := c.MoveTopicPartition(markerTopic, p, 1); err != nil {
				t.Fatal(err)
			}
		}
		if err := l.Publish(t.Context(), 1, nil); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > time.Minute {
			t.Errorf("it found the broker after %v", took)
		}
	})
}

func TestATopicThatIsMadeSoonAfterTheJobBeganIsReadFromItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		in, err := OpenIngress(IngressConfig{Tasks: 1, Dial: dial, Ingress: functions.Ingress{
			ID: "in", Cluster: functions.Cluster{Address: kafkatest.Address}, Topics: []functions.IngressTopic{{Topic: "clicks"}}, Start: functions.Start{Type: "latest"},
		}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- in.Run(ctx) }()
		<-in.Ready() // after the first discovery round
		if _, settled := in.Positions(); !settled {
			t.Error("it has no partition, and has not started")
		}
		if err := c.CreateTopic("clicks", 1, nil); err != nil {
			t.Fatal(err)
		}
		cl, err := kgo.NewClient(kgo.SeedBrokers(kafkatest.Address), kgo.Dialer(dial))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "clicks"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		<-in.Ready()
		if starts, _ := in.Positions(); len(starts) != 1 || starts[0].Offset != 0 {
			t.Errorf("it begins at %+v, want offset 0", starts)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestOffsetsThatTheGroupDidNotHearOfAreToldAgain(t *testing.T) {
	for name, away := range map[string][]kmsg.Key{"a coordinator that is away": {kmsg.OffsetCommit}, "a cluster that is away": {kmsg.OffsetCommit, kmsg.Metadata}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "clicks"))
				in, err := OpenIngress(IngressConfig{Tasks: 1, Dial: dial, Log: slog.New(slog.DiscardHandler), Ingress: functions.Ingress{
					ID: "in", Group: "readers", Cluster: functions.Cluster{Address: kafkatest.Address}, Topics: []functions.IngressTopic{{Topic: "clicks"}},
				}})
				if err != nil {
					t.Fatal(err)
				}
				cl, err := kgo.NewClient(kgo.SeedBrokers(kafkatest.Address), kgo.Dialer(dial))
				if err != nil {
					t.Fatal(err)
				}
				defer cl.Close()
				shown := func(want int64) {
					told, err := kadm.NewClient(cl).FetchOffsets(t.Context(), "readers")
					if at, _ := told.Lookup("clicks", 0); err != nil || at.At != want {
						t.Errorf("the group is at %d, want %d: %v", at.At, want, err)
					}
				}
				began := time.Now()
				for _, key := range away {
					c.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
						c.KeepControl()
						return nil, errors.New("away"), time.Since(began) < time.Minute
					})
				}
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan error, 1)
				go func() { done <- in.Run(ctx) }()
				at := router.Position{Partition: router.Partition{Ingress: "in", Topic: "clicks"}, Offset: 6}
				in.Committed([]router.Position{at})
				time.Sleep(time.Hour)
				shown(6)
				at.Offset = 7
				in.Committed([]router.Position{at})
				cancel()
				if err := <-done; err != nil {
					t.Fatal(err)
				}
				shown(7)
			})
		})
	}
}

func TestATopicThatABrokerDoesNotNameIsThereForSomeSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l, _ := published(t)
		missing := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "out", Err: kerr.UnknownTopicOrPartition, Count: -1})
		check := func() error {
			if err := l.e.look(t.Context()); err != nil {
				t.Fatal(err)
			}
			return l.e.Check(&router.EgressRecord{Topic: []byte("out")})
		}
		for range 4 {
			if err := check(); err != nil {
				t.Errorf("a broker has not named the topic for a moment: %v", err)
			}
			time.Sleep(time.Second)
		}
		time.Sleep(time.Second)
		if err := check(); !errors.Is(err, router.ErrUnknownTopic) {
			t.Errorf("no broker has named the topic for seconds: %v", err)
		}
		missing.Remove()
		if err := check(); err != nil {
			t.Errorf("the topic is back: %v", err)
		}
	})
}

func TestARecoveryHasTheTimeThatItsOutputNeeds(t *testing.T) {
	synctest.Test(t, hasTime)
}

func hasTime(t *testing.T) {
	c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
	l := virtualLane(t, dial, nil)
	var asked []int32 // in ms
	c.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		millis := req.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis
		if millis <= 100_000 {
			asked = append(asked, millis)
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ErrorCode = kerr.InvalidTransactionTimeout.Code
		return resp, nil, true
	})
	var box []byte
	for range 16 {
		box = router.AppendEgress(box, &router.EgressRecord{Topic: []byte("out"), Value: make([]byte, 640<<10)})
	}
	if err := l.Recover(t.Context(), false, 0, nil, []router.Pending{{Number: 0, Outbox: [][]byte{box}}}); err != nil {
		t.Fatal(err)
	}
	if want := []int32{80_000, 80_000, 60_000, 60_000}; !slices.Equal(asked, want) {
		t.Errorf("transactions may take %v ms, want %v", asked, want)
	}
}

func TestMarkersThatSeemToBeMissingAreWaitedForWhereTheyWere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		first := virtualLane(t, dial, nil)
		if err := first.Recover(t.Context(), false, 0, nil, nil); err != nil {
			t.Fatal(err)
		}
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		for _, known := range []bool{true, false} {
			unnamed := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: markerTopic, Err: kerr.UnknownTopicOrPartition, Count: 5})
			if err := virtualLane(t, dial, nil).Recover(t.Context(), known, 0, first.Cookie(), nil); errors.Is(err, router.ErrAuth) == known || known && err != nil {
				t.Errorf("a lane that has written before %v: %v", known, err)
			}
			unnamed.Remove()
		}
	})
}
