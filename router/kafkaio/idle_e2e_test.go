//go:build e2e

package kafkaio_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/weir-run/weir/router"
)

// The brokers expire transactional IDs in seconds instead of a week. In a job with little output, a
// lane can be idle that long, because another task's lane takes the output.
func TestALaneThatTheBrokerHasForgottenPublishes(t *testing.T) {
	for _, g := range generations {
		t.Run(g.version, func(t *testing.T) {
			t.Parallel()
			b := broker(t, g.version, g.port,
				"transactional.id.expiration.ms=3000", "transaction.remove.expired.transaction.cleanup.interval.ms=500",
				"producer.id.expiration.ms=1000", "producer.id.expiration.check.interval.ms=500")
			t.Run("own", func(t *testing.T) { publishBehindRests(t, newKafka(t, b.Address())) })
			t.Run(byLibrary, func(t *testing.T) { publishBehindRests(t, newKafka(t, b.Address())) })
		})
	}
}

func publishBehindRests(t *testing.T, k *kafka) {
	topic := fmt.Sprint("rests-", k.library)
	k.Create(t, topic, 1)
	e, _ := laneTo(t, k, topic)
	defer e.Close()
	l, err := e.Lane(topic) // a shared name would find another lane's marker
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	within(t, "recover", func(ctx context.Context) error { return l.Recover(ctx, false, 0, nil, nil) })
	var want, got []string
	for number := uint64(1); number <= 4; number++ {
		if number%2 == 1 { // the next outbox uses the other hand
			until(t, "the broker knows no transactional id", func(ctx context.Context) bool {
				known, err := k.adm.ListTransactions(ctx, nil, nil)
				return err == nil && len(known) == 0
			})
		}
		value := strconv.FormatUint(number, 10)
		box := [][]byte{router.AppendEgress(nil, &router.EgressRecord{Topic: []byte(topic), Value: []byte(value)})}
		within(t, "publish "+value, func(ctx context.Context) error {
			l.Prepare(ctx, number, box)
			return l.Publish(ctx, number, box)
		})
		want = append(want, value)
	}
	for _, r := range k.Read(t, topic) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		t.Errorf("records %q, want %q", got, want)
	}
}
