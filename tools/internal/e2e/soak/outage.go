package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

const (
	reservationTimeout = 20 * time.Second
	outageLength       = 25 * time.Second
)

// outage takes the application down until two reservations are overdue, and meanwhile confirms one
// of them. Only the other may expire.
func (in *injector) outage(ctx context.Context, kind string) error {
	in.outages++
	confirmed, expired := fmt.Sprint("c", in.outages), fmt.Sprint("e", in.outages)
	in.app.model.Reserve(confirmed, "confirmed")
	in.app.model.Reserve(expired, "expired")
	began := time.Now()
	for _, key := range []string{confirmed, expired} {
		hold := request{
			path: shopPath + "reservation/" + key + "/hold", body: fmt.Sprint(reservationTimeout.Seconds()),
			header: map[string]string{"Idempotency-Key": key},
		}
		if _, err := in.users.do(ctx, hold); err != nil {
			return err
		}
	}
	confirm := func(ctx context.Context) error {
		if took := time.Since(began); took > reservationTimeout {
			return fmt.Errorf("the machine is too slow: the outage began after %v, when the reservations may have expired", took)
		}
		if err := sleep(ctx, outageLength/2); err != nil {
			return err
		}
		return in.cluster.kafka.produce(ctx, []*kgo.Record{{Topic: confirmationTopic, Key: []byte(confirmed), Value: []byte("yes")}})
	}
	if kind == pauseJob {
		log.Print("  pause the application for ", outageLength)
		if err := in.app.apply(ctx, "pause shop"); err != nil {
			return err
		}
		if err := inOrder(ctx, confirm, func(ctx context.Context) error { return sleep(ctx, outageLength/2) }); err != nil {
			return err
		}
		return in.app.apply(ctx, "resume shop")
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, n := range in.cluster.nodes {
		group.Go(func() error { return n.crash(ctx, outageLength) })
	}
	group.Go(func() error { return confirm(ctx) })
	return group.Wait()
}
