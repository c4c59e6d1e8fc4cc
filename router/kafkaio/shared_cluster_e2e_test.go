//go:build e2e

package kafkaio_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

// sharedPort is the first port of the broker with ACLs.
const sharedPort = 23732

// tenant is a user whose permissions end at the prefix "blue-".
type tenant struct {
	*kafka // as a superuser
	login  functions.Cluster
}

func TestSharedClusterOnApacheKafka(t *testing.T) {
	b := broker(t, kafkabroker.Version, sharedPort,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	blue := tenant{newKafka(t, b.Address()), functions.Cluster{
		Address: b.SASLAddress(), SASL: &functions.SASL{Mechanism: "PLAIN", Username: "weir", Password: "right"},
	}}
	within(t, "create ACLs", func(ctx context.Context) error {
		_, err := blue.adm.CreateACLs(ctx, kadm.NewACLs().Allow("User:weir").Topics("blue-").Groups("blue-").TransactionalIDs("blue-").
			ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll))
		return err
	})
	t.Run("Prefix", blue.prefix)
	t.Run("DeadLettersOnly", blue.deadLettersOnly)
	t.Run("OpenTransactionOfAnotherLane", blue.openTransaction)
	t.Run("ProducerEpochWrap", blue.epochWrap)
}

func (u tenant) lane(t *testing.T, cfg kafkaio.EgressConfig, id string) router.Lane {
	t.Helper()
	cfg.Cluster = u.login
	e, err := kafkaio.OpenEgress(cfg)
	if err != nil {
		t.Fatal(err)
	}
	l, err := e.Lane(cfg.Prefix + id)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = l.Close(), e.Close() })
	return l
}

// crashAndRecover publishes outboxes, leaves the last one open, recovers twice, and checks that the
// topic has each record once.
func (u tenant) crashAndRecover(t *testing.T, prefix, topic string, outboxes uint64) {
	t.Helper()
	u.Create(t, topic, 1)
	cfg := kafkaio.EgressConfig{Prefix: prefix}
	within(t, "publish", func(ctx context.Context) error {
		l := u.lane(t, cfg, "lane")
		if err := l.Recover(ctx, false, 0, nil, nil); err != nil {
			return err
		}
		cookie, pending := l.Cookie(), []router.Pending{}
		for n := uint64(1); n <= outboxes; n++ {
			box := faultBox(topic, n)
			pending = append(pending, router.Pending{Number: n, Outbox: box})
			if n == outboxes {
				l.Prepare(ctx, n, box)
			} else if err := l.Publish(ctx, n, box); err != nil {
				return err
			}
		}
		return errors.Join(u.lane(t, cfg, "lane").Recover(ctx, true, outboxes, cookie, pending),
			u.lane(t, cfg, "lane").Recover(ctx, true, outboxes, cookie, pending))
	})
	if got := len(u.Read(t, topic)); got != 10*int(outboxes) {
		t.Errorf("%s has %d records, want %d", topic, got, 10*outboxes)
	}
}

func (u tenant) prefix(t *testing.T) {
	u.crashAndRecover(t, "blue-", "blue-out", 3)
	if err := u.lane(t, kafkaio.EgressConfig{}, "lane").Recover(t.Context(), false, 0, nil, nil); !errors.Is(err, router.ErrAuth) {
		t.Errorf("recover without the prefix: %v, want %v", err, router.ErrAuth)
	}
}

func (u tenant) deadLettersOnly(t *testing.T) {
	const topic = "blue-dead-letters"
	l := u.lane(t, kafkaio.EgressConfig{DeadLettersOnly: true, Topics: []kafkaio.EgressTopic{{Name: topic, Create: 1}}}, "lane")
	within(t, "recover", func(ctx context.Context) error { return l.Recover(ctx, false, 0, nil, nil) })
	within(t, "publish", func(ctx context.Context) error { return l.Publish(ctx, 1, faultBox(topic, 0)) })
	if got := len(u.Read(t, topic)); got != 10 {
		t.Errorf("%d dead letters, want 10", got)
	}
}

func (u tenant) openTransaction(t *testing.T) {
	u.Create(t, "blue-one-weir-markers", 1)
	stuck := u.lane(t, kafkaio.EgressConfig{Prefix: "blue-one-", TxnTimeout: 15 * time.Minute}, "stuck")
	within(t, "recover", func(ctx context.Context) error { return stuck.Recover(ctx, false, 0, nil, nil) })
	stuck.Prepare(t.Context(), 1, nil)
	u.crashAndRecover(t, "blue-one-", "blue-one-out", 3)
}

func (u tenant) epochWrap(t *testing.T) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = kmsg.StringPtr("blue-wrap-lane"), 60_000
	bump := func() *kmsg.InitProducerIDResponse {
		resp, err := req.RequestWith(t.Context(), u.cl)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	before := bump()
	for before.ProducerEpoch < math.MaxInt16-16 {
		before = bump()
	}
	u.crashAndRecover(t, "blue-wrap-", "blue-wrap-out", 40)
	if bump().ProducerID == before.ProducerID {
		t.Error("the producer ID did not change")
	}
}
