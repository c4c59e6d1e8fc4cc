package kafkaio

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// refusing fails each request of a kind with an inconclusive error.
func refusing(c *kfake.Cluster, key kmsg.Key, topic string, err *kerr.Error) *kfake.FaultHandle {
	return c.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Topic: topic, Err: err, Count: -1})
}

// runningEgress runs until the test ends.
func runningEgress(t *testing.T, dial kconn.Dial, topics ...EgressTopic) *Egress {
	t.Helper()
	e, err := OpenEgress(EgressConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Dial: dial, Topics: topics})
	if err != nil {
		t.Fatal(err)
	}
	ran := make(chan error, 1)
	go func() { ran <- e.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := errors.Join(<-ran, e.Close()); err != nil {
			t.Error(err)
		}
	})
	return e
}

// Regression test for seed 291 of the kfake simulation, in which messages became dead letters.
func TestRecordsWaitForATopicOfWhichBrokersTellNothing(t *testing.T) {
	for _, answer := range []*kerr.Error{kerr.LeaderNotAvailable, kerr.UnknownServerError} {
		t.Run(answer.Message, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
				trouble := refusing(c, kmsg.Metadata, "out", answer)
				e := runningEgress(t, dial, EgressTopic{Name: "out"})
				record := router.EgressRecord{Topic: []byte("out"), Value: []byte("v"), Time: time.Now().UnixMilli()}
				sent, found := make(chan error, 1), make(chan error, 1)
				e.Send(router.AppendEgress(nil, &record), func(err error) { sent <- err })
				go func() {
					_, err := e.destination(t.Context(), &record, 0)
					found <- err
				}()
				if err := trouble.Wait(t.Context(), 4*unknownTries); err != nil {
					t.Fatal(err)
				}
				if err := e.Check(&record); err != nil {
					t.Errorf("check: %v", err)
				}
				trouble.Remove()
				if err := <-sent; err != nil {
					t.Errorf("at least once: %v", err)
				}
				if err := <-found; err != nil {
					t.Errorf("exactly once: %v", err)
				}
			})
		})
	}
}

func TestATopicThatIsAbsentStaysSoWhileBrokersTellNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		e := runningEgress(t, dial, EgressTopic{Name: "out"})
		for range 3 {
			if err := e.look(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := e.Check(&router.EgressRecord{Topic: []byte("out")}); !errors.Is(err, router.ErrUnknownTopic) {
				t.Errorf("check: %v, want %v", err, router.ErrUnknownTopic)
			}
			refusing(c, kmsg.Metadata, "out", kerr.UnknownServerError)
		}
	})
}

func TestMarkersOfWhichBrokersTellNothingAreNotCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(markerPartitions, markerTopic))
		refusing(c, kmsg.CreateTopics, "", kerr.TopicAuthorizationFailed)
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: markerTopic, Err: kerr.LeaderNotAvailable, Count: 3})
		if err := virtualLane(t, dial, nil).Recover(t.Context(), false, 0, nil, nil); err != nil {
			t.Error(err)
		}
	})
}

func TestALimitThatWasNotToldIsAskedForAgainSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		if err := c.CreateTopic("out", 1, map[string]string{"max.message.bytes": "4000000"}); err != nil {
			t.Fatal(err)
		}
		trouble := refusing(c, kmsg.DescribeConfigs, "", kerr.UnknownServerError)
		e := runningEgress(t, dial, EgressTopic{Name: "out"})
		if err := trouble.Wait(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if err := e.Check(&router.EgressRecord{Topic: []byte("out"), Value: make([]byte, 5<<20)}); err != nil {
			t.Errorf("check against a limit that is not known: %v", err)
		}
		trouble.Remove()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Observe: true}).Wait(ctx, 1); err != nil {
			t.Fatalf("not asked again: %v", err)
		}
		synctest.Wait()
		if err := e.Check(&router.EgressRecord{Topic: []byte("out"), Value: make([]byte, 5<<20)}); !errors.Is(err, router.ErrTooLarge) {
			t.Errorf("check: %v, want %v", err, router.ErrTooLarge)
		}
	})
}

func TestATopicThatMayNotBeDescribedLeavesOthersTheirLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "secret"))
		if err := c.CreateTopic("out", 1, map[string]string{"max.message.bytes": "4000000"}); err != nil {
			t.Fatal(err)
		}
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Resource: "secret", Err: kerr.TopicAuthorizationFailed, Count: -1})
		e := runningEgress(t, dial, EgressTopic{Name: "secret"}, EgressTopic{Name: "out"})
		if err := e.look(t.Context()); err != nil {
			t.Fatal(err)
		}
		large := make([]byte, 2<<20)
		if err := e.Check(&router.EgressRecord{Topic: []byte("out"), Value: large}); err != nil || e.doubts() {
			t.Errorf("check: %v; in doubt: %v", err, e.doubts())
		}
		if err := e.Check(&router.EgressRecord{Topic: []byte("secret"), Value: large}); !errors.Is(err, router.ErrTooLarge) {
			t.Errorf("check against the default: %v, want %v", err, router.ErrTooLarge)
		}
	})
}
