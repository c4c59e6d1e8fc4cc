package kafkaio

import (
	"bytes"
	"errors"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
	"github.com/weir-run/weir/router/kafkaio/internal/journal"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

// sendAll writes an outbox at least once.
func sendAll(t *testing.T, e *Egress, outbox [][]byte) error {
	done := make(chan error, 1)
	e.Send(outbox[0], func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-deadline(t, 5*time.Minute).Done():
		return errors.New("the records were not acknowledged")
	}
}

func TestJournalRetriesAnEmptyFetch(t *testing.T) {
	c, err := kfake.NewCluster()
	must(t, err)
	defer c.Close()
	j, err := journal.Open(t.Context(), journal.JournalConfig{
		Cluster: functions.Cluster{Address: c.ListenAddrs()[0]}, Topic: "journal", Partitions: 1, Log: slog.New(slog.DiscardHandler),
	})
	must(t, err)
	defer j.Close()
	_, err = j.Append(t.Context(), 0, [2][]byte{{'a'}, {1}}, [2][]byte{{'b'}, {2}})
	must(t, err)
	emptyFetch(c, 2)
	keys := ""
	next, err := j.Read(t.Context(), 0, 0, 1<<20, func(_ int64, key, _ []byte) { keys += string(key) })
	if keys != "ab" || next != 2 || err != nil {
		t.Errorf("read keys %q up to offset %d: %v", keys, next, err)
	}
}

func TestLimitOfATopicSplitsATransactionalBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		must(t, c.CreateTopic("out", 1, map[string]string{"max.message.bytes": "1500"})) // 9 halvings
		refusing(c, kmsg.DescribeConfigs, "", kerr.TopicAuthorizationFailed)
		l := startLane(t, startEgress(t, EgressConfig{Dial: dial}), "lane")
		must(t, l.Publish(deadline(t, 30*time.Second), 1, outboxOf("out", 900, 1000)))
		wantCommitted(t, dial, "out", 900)
	})
}

func TestLimitThatIsAssumedIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
		refusing(c, kmsg.DescribeConfigs, "", kerr.TopicAuthorizationFailed)
		var log bytes.Buffer
		e := startEgress(t, EgressConfig{Dial: dial, Topics: []EgressTopic{{Name: "out"}}, Log: slog.New(slog.NewTextHandler(&log, nil))})
		time.Sleep(3 * time.Minute)
		synctest.Wait()
		err := e.Check(&router.EgressRecord{Topic: []byte("out"), Value: make([]byte, 2<<20)})
		if !errors.Is(err, router.ErrTooLarge) || !strings.Contains(err.Error(), "assumed") {
			t.Errorf("check: %v", err)
		}
		if strings.Count(log.String(), "DescribeConfigs") != 1 {
			t.Errorf("want one warning about the missing permission:\n%s", &log)
		}
	})
}

func TestLimitOnRequestSizeIsLearnedFromClosedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(2, "out"))
		c.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			return nil, errors.New("request too large"), len(req.AppendTo(nil)) > 1_046_528
		})
		box := outboxOf("out", 3000, 1000)
		must(t, startLane(t, startEgress(t, EgressConfig{Dial: dial}), "lane").Publish(deadline(t, 30*time.Second), 1, box))
		must(t, sendAll(t, startEgress(t, EgressConfig{Dial: dial}), box))
		wantCommitted(t, dial, "out", 6000)
	})
}

func TestRefusalThatPassesIsRetried(t *testing.T) {
	for _, refusal := range []*kerr.Error{kerr.PolicyViolation, kerr.TopicAuthorizationFailed} {
		for name, library := range map[string]bool{"Own": false, "Library": true} {
			t.Run(refusal.Message+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
					e, box := startEgress(t, EgressConfig{Dial: dial, Library: library}), outboxOf("out", 3, 1)
					l := startLane(t, e, "lane")
					time.AfterFunc(90*time.Second, refusing(c, kmsg.Produce, "out", refusal).Remove)
					must(t, l.Publish(t.Context(), 1, box))
					time.AfterFunc(90*time.Second, refusing(c, kmsg.Produce, "out", refusal).Remove)
					must(t, sendAll(t, e, box))
					wantCommitted(t, dial, "out", 6)

					refusing(c, kmsg.Produce, "out", refusal)
					for _, err := range []error{l.Publish(deadline(t, 5*time.Minute), 2, box), sendAll(t, e, box)} {
						if !errors.Is(err, router.ErrRefused) {
							t.Errorf("lasting refusal: %v, want %v", err, router.ErrRefused)
						}
					}
				})
			})
		}
	}
}

func TestSlowTransactionIsCommittedWithoutRewriting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
		l, box := startLane(t, startEgress(t, EgressConfig{Dial: dial}), "lane"), outboxOf("out", 10, 1)
		l.Prepare(t.Context(), 1, box)
		time.Sleep(defaultTxnTimeout * 3 / 4)
		must(t, l.Publish(t.Context(), 1, box))
		if end := c.PartitionInfo("out", 0).HighWatermark; end != 11 {
			t.Errorf("the log ends at %d, want 10 records and a commit", end)
		}
	})
}

func TestLastProducerEpochHasNoTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
		e, box := startEgress(t, EgressConfig{Dial: dial}), outboxOf("out", 1, 1)
		l := startLane(t, e, "lane").(*Lane)
		for l.who.Epoch < math.MaxInt16-20 {
			must(t, l.initialise(t.Context(), l.who))
		}
		cookie, producers := l.Cookie(), map[int64]bool{}
		observe(c, kmsg.EndTxn, func(req *kmsg.EndTxnRequest) {
			if producers[req.ProducerID] = true; req.ProducerEpoch >= math.MaxInt16-1 {
				t.Errorf("transaction at epoch %d", req.ProducerEpoch)
			}
		})
		publishMany(t, l, 60, box)
		if len(producers) != maxHands+1 {
			t.Errorf("%d producer IDs, want %d", len(producers), maxHands+1)
		}
		must(t, openLane(t, e, "lane").Recover(t.Context(), true, 60, cookie, []router.Pending{{Number: 60, Outbox: box}}))
		wantCommitted(t, dial, "out", 60)
	})
}

// forbid imitates a CreateTopicPolicy that rejects requests that name a setting.
func forbid(c *kfake.Cluster, setting string) {
	c.ControlKey(int16(kmsg.CreateTopics), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		asked, resp := req.(*kmsg.CreateTopicsRequest).Topics[0], req.ResponseKind().(*kmsg.CreateTopicsResponse)
		for _, config := range asked.Configs {
			if config.Name == setting {
				resp.Topics = []kmsg.CreateTopicsResponseTopic{{
					Topic: asked.Topic, ErrorCode: kerr.PolicyViolation.Code, ErrorMessage: kmsg.StringPtr(setting + " is forbidden"),
				}}
			}
		}
		return resp, nil, len(resp.Topics) > 0
	})
}

func TestCreationOfMarkersAdaptsToAPolicy(t *testing.T) {
	for _, setting := range []string{"segment.bytes", admin.SettingUnclean, admin.SettingInSync, "cleanup.policy"} {
		t.Run(setting, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, dial := kafkatest.Virtual(t)
				forbid(c, setting)
				err := virtualLane(t, dial, nil).Recover(t.Context(), false, 0, nil, nil)
				if setting != "cleanup.policy" {
					must(t, err)
				} else if err == nil || !strings.Contains(err.Error(), "cleanup.policy is forbidden") {
					t.Errorf("recover: %v, want the broker's explanation", err)
				}
			})
		})
	}
}

func TestCreationReplicatesDeadLettersAndWarnsOfWeakOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.NumBrokers(3), kfake.Ports(9092, 9093, 9094))
		observe(c, kmsg.CreateTopics, func(req *kmsg.CreateTopicsRequest) {
			if asked := &req.Topics[0]; asked.ReplicationFactor < 0 || asked.Topic == "weak" {
				asked.ReplicationFactor = 1 // Apache Kafka's default
			}
		})
		var log bytes.Buffer
		e := startEgress(t, EgressConfig{
			Dial: dial, Topics: []EgressTopic{{Name: "letters", Create: 1}, {Name: "weak", Create: 1}}, Log: slog.New(slog.NewTextHandler(&log, nil)),
		})
		must(t, e.look(t.Context()))
		if replicas := c.TopicInfo("letters").NumReplicas; replicas != 3 {
			t.Errorf("the topic has %d replicas, want 3", replicas)
		}
		if strings.Count(log.String(), "topic=weak") != 1 || strings.Contains(log.String(), "topic=letters") {
			t.Errorf("want one warning, about topic weak:\n%s", &log)
		}
	})
}
