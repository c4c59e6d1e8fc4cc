package kafkaio

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

// idExpiry is the transactional.id.expiration.ms of an outputRig.
const idExpiry = 10 * time.Minute

// outputRig is a broker with the topic week-1. own carries the connections of its egresses.
type outputRig struct {
	*ingressRig
	own *link
}

func withOutputRig(t *testing.T, test func(*testing.T, *outputRig)) {
	t.Parallel()
	for name, versions := range map[string]*kversion.Versions{"transactions v1": kversion.V3_9_0(), "transactions v2": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "week-1"), kfake.MaxVersions(versions),
					kfake.BrokerConfigs(map[string]string{"transactional.id.expiration.ms": fmt.Sprint(idExpiry.Milliseconds())}))
				test(t, &outputRig{&ingressRig{Cluster: c, t: t, dial: dial}, newLink(dial)})
			})
		})
	}
}

// lane recovers the lane of a new egress from checkpoint last.
func (r *outputRig) lane(last uint64) *Lane {
	e, err := OpenEgress(EgressConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Dial: r.own.dial, Topics: []EgressTopic{{Name: "week-1"}}})
	noError(r.t, err)
	l := newLane(e, "lane")
	r.t.Cleanup(func() { noError(r.t, errors.Join(l.Close(), e.Close())) })
	runInBackground(r.t, e.Run)
	noError(r.t, l.Recover(r.t.Context(), last > 0, last, nil, nil))
	return l
}

func (r *outputRig) idleFor(d time.Duration) {
	r.t.Helper()
	time.Sleep(d)
	if n := r.own.open(); n > 0 {
		r.t.Fatalf("%d connections are still open", n)
	}
}

func encodeValue(value string) []byte {
	return router.AppendEgress(nil, &router.EgressRecord{Topic: []byte("week-1"), Value: []byte(value)})
}

func (r *outputRig) publish(l *Lane, number uint64, value string) error {
	outbox := [][]byte{encodeValue(value)}
	l.Prepare(r.t.Context(), number, outbox)
	return l.Publish(r.t.Context(), number, outbox)
}

// expectOutput compares all committed records with want.
func (r *outputRig) expectOutput(want ...string) {
	r.t.Helper()
	r.write("week-1", "end")
	r.expect(r.start(functions.Ingress{}), append(slices.Clip(want), "end")...)
}

func TestIdleEgressSendsNothingAndKeepsItsProducers(t *testing.T) {
	withOutputRig(t, func(t *testing.T, r *outputRig) {
		l := r.lane(0)
		noError(t, sendAll(t, l.e, [][]byte{encodeValue("sent")}))
		inits := r.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Observe: true, Count: -1})
		for number := range uint64(3) {
			r.idleFor(4 * idleAfter)
			requests := r.Fault(kfake.Fault{Observe: true, Count: -1})
			r.idleFor(2 * time.Minute)
			if requests.Hits() > 0 {
				t.Errorf("an idle egress sent %d requests", requests.Hits())
			}
			noError(t, r.publish(l, number+1, fmt.Sprint(number+1)))
			noError(t, sendAll(t, l.e, [][]byte{encodeValue("sent")}))
		}
		if inits.Hits() > 0 {
			t.Errorf("reopening sent %d InitProducerId requests", inits.Hits())
		}
		r.expectOutput("sent", "1", "sent", "2", "sent", "3", "sent")
	})
}

// kfake reuses the producer ID of an expired transactional ID, and accepts a stale epoch in
// InitProducerId. TestIdleZombieLaneOnApacheKafka covers the cases that depend on those.
func TestIdleZombieLaneDoesNotDisturbItsSuccessor(t *testing.T) {
	withOutputRig(t, func(t *testing.T, r *outputRig) {
		zombie := r.lane(0)
		noError(t, r.publish(zombie, 1, "1"))
		r.idleFor(time.Minute)
		successor := r.lane(1)
		r.idleFor(time.Minute)
		if err := zombie.Publish(t.Context(), 2, [][]byte{encodeValue("zombie")}); !fenced(err) {
			t.Errorf("the zombie got %v", err)
		}
		noError(t, errors.Join(r.publish(successor, 2, "2"), r.publish(successor, 3, "3")))
		r.expectOutput("1", "2", "3")
	})
}

func TestIdleZombieLaneReadsTheMarkerIfAllIDsHaveExpired(t *testing.T) {
	withOutputRig(t, func(t *testing.T, r *outputRig) {
		zombie := r.lane(0)
		noError(t, r.publish(zombie, 1, "1"))
		noError(t, r.publish(r.lane(1), 2, "2"))
		r.idleFor(2 * idExpiry)
		r.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
			init := req.(*kmsg.InitProducerIDRequest)
			init.ProducerID, init.ProducerEpoch = -1, -1 // Kafka ignores them for an unknown ID
			return nil, nil, false
		})
		noError(t, r.publish(zombie, 2, "2"))
		r.expectOutput("1", "2")
	})
}

func TestIdleLaneOutlivesItsTransactionalID(t *testing.T) {
	withOutputRig(t, func(t *testing.T, r *outputRig) {
		l := r.lane(0)
		noError(t, r.publish(l, 1, "1"))
		r.idleFor(2 * idExpiry)
		if known, err := kadm.NewClient(r.client()).ListTransactions(t.Context(), nil, nil); err != nil || len(known) > 0 {
			t.Fatalf("the transactional IDs have not expired: %v, %v", known, err)
		}
		noError(t, errors.Join(r.publish(l, 2, "2"), r.publish(l, 3, "3")))
		r.expectOutput("1", "2", "3")
	})
}

func TestPreparedTransactionOutlivesItsClient(t *testing.T) {
	withOutputRig(t, func(t *testing.T, r *outputRig) {
		l, outbox := r.lane(0), [][]byte{encodeValue("1")}
		l.Prepare(t.Context(), 1, outbox)
		r.idleFor(4 * idleAfter)
		noError(t, l.Publish(t.Context(), 1, outbox))
		r.expectOutput("1")
	})
}

func TestFirstRecordAfterIdlenessMeetsCurrentMetadata(t *testing.T) {
	withOutputRig(t, func(t *testing.T, r *outputRig) {
		e, adm := r.lane(0).e, kadm.NewClient(r.client())
		r.idleFor(2 * limitInterval)
		_, errGrow := adm.UpdatePartitions(t.Context(), 3, "week-1")
		_, errLimit := adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("1000")}}, "week-1")
		noError(t, errors.Join(errGrow, errLimit))
		err := e.Check(&router.EgressRecord{Topic: []byte("week-1"), Value: make([]byte, 2000)})
		if partitions := len(e.known("week-1").Leaders); !errors.Is(err, router.ErrTooLarge) || partitions != 3 {
			t.Errorf("Check returned %v, and the topic has %d partitions", err, partitions)
		}

		r.idleFor(time.Minute)
		r.own.cut(freezeDial)
		began := time.Now()
		for range 3 {
			noError(t, e.Check(&router.EgressRecord{Topic: []byte("week-1")}))
		}
		if took := time.Since(began); took != resumeWait {
			t.Errorf("during an outage, 3 records waited for %v of virtual time", took)
		}
		r.own.cut(nil)
	})
}

func TestCookieOfAnIdleLaneAdvancesWhileItsJobTakesCheckpoints(t *testing.T) {
	withOutputRig(t, func(t *testing.T, r *outputRig) {
		l := r.lane(0)
		r.idleFor(time.Minute)
		before := parseMarkerHint(l.Cookie()).From
		for range 4 {
			time.Sleep(markerEndInterval / 2)
			l.Cookie()
		}
		if after := parseMarkerHint(l.Cookie()).From; after <= before {
			t.Errorf("the hint stays at offset %d", after)
		}
	})
}
