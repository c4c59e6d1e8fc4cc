//go:build e2e

package kafkaio_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

func TestIdleZombieLaneOnApacheKafka(t *testing.T) {
	for _, g := range generations {
		t.Run(g.version, func(t *testing.T) {
			t.Parallel()
			b := broker(t, g.version, g.port, "transactional.id.expiration.ms=12000", "transaction.remove.expired.transaction.cleanup.interval.ms=500")
			k := newKafka(t, b.Address())
			known, expired, both := newIdleLanes(t, k, "known"), newIdleLanes(t, k, "expired"), newIdleLanes(t, k, "both")

			known.takeOver()
			both.takeOver()
			both.publish(both.successor, 2, "2")
			until(t, "the clients close", func(context.Context) bool {
				return known.zombie.(*kafkaio.Lane).Suspended() && known.successor.(*kafkaio.Lane).Suspended()
			})
			known.expectFenced()

			expired.awaitExpiry()
			expired.takeOver()
			expired.expectFenced()

			// If the successor's ID has expired too, only the marker stops the zombie.
			both.awaitExpiry()
			both.publish(both.zombie, 2, "zombie")
			both.expect("1", "2")
		})
	}
}

// idleLanes are two holders of one lane, which has the name of its topic.
type idleLanes struct {
	t                 *testing.T
	k                 *kafka
	name              string
	zombie, successor router.Lane
}

func newIdleLanes(t *testing.T, k *kafka, name string) *idleLanes {
	k.Create(t, name, 1)
	l := &idleLanes{t: t, k: k, name: name}
	l.zombie = l.recover(0)
	l.publish(l.zombie, 1, "1")
	return l
}

func (l *idleLanes) recover(last uint64) router.Lane {
	e, _ := laneTo(l.t, l.k, l.name)
	lane, err := e.Lane(l.name)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _, _ = lane.Close(), e.Close() })
	within(l.t, "recover", func(ctx context.Context) error { return lane.Recover(ctx, last > 0, last, nil, nil) })
	return lane
}

func (l *idleLanes) takeOver() { l.successor = l.recover(1) }

func (l *idleLanes) try(ctx context.Context, lane router.Lane, number uint64, value string) error {
	outbox := [][]byte{router.AppendEgress(nil, &router.EgressRecord{Topic: []byte(l.name), Value: []byte(value), Time: time.Now().UnixMilli()})}
	lane.Prepare(ctx, number, outbox)
	return lane.Publish(ctx, number, outbox)
}

func (l *idleLanes) publish(lane router.Lane, number uint64, value string) {
	l.t.Helper()
	within(l.t, l.name+": publish "+value, func(ctx context.Context) error { return l.try(ctx, lane, number, value) })
}

func (l *idleLanes) awaitExpiry() {
	until(l.t, "the transactional IDs expire", func(ctx context.Context) bool {
		time.Sleep(100 * time.Millisecond) // spares the broker
		known, err := l.k.adm.ListTransactions(ctx, nil, nil)
		return err == nil && !slices.ContainsFunc(known.TransactionalIDs(), func(id string) bool { return strings.HasPrefix(id, l.name) })
	})
}

func (l *idleLanes) expectFenced() {
	l.t.Helper()
	if err := l.try(l.t.Context(), l.zombie, 2, "zombie"); !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) {
		l.t.Errorf("%s: the zombie got %v", l.name, err)
	}
	l.publish(l.successor, 2, "2")
	l.publish(l.successor, 3, "3")
	l.expect("1", "2", "3")
}

func (l *idleLanes) expect(want ...string) {
	l.t.Helper()
	var got []string
	for _, r := range l.k.Read(l.t, l.name) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("%s: the records are %q, want %q", l.name, got, want)
	}
}
