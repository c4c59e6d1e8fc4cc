package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

const (
	accounts, merchants = 32, 8
	paymentInterval     = 20 * time.Millisecond
	paymentsPerOrder    = 25
	firstEventTime      = 1_700_000_000_000
	// endKey is the key of the records that the harness writes at the end of a topic.
	endKey = "end"
)

const paymentSchema = `{"type":"record","name":"Payment","fields":[{"name":"seq","type":"long"},{"name":"cents","type":"long"},
{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"merchant","type":"string"},
{"name":"order","type":["null","boolean"]}]}`

// encodeAvro encodes a payment with schema ID 1. Avro's long is the varint of encoding/binary.
func encodeAvro(p model.Payment) []byte {
	b := []byte{0, 0, 0, 0, 1}
	for _, n := range []int64{p.Seq, p.Cents, p.At, int64(len(p.Merchant))} {
		b = binary.AppendVarint(b, n)
	}
	if b = append(b, p.Merchant...); p.Order {
		return append(b, 2, 1) // branch 1, true
	}
	return append(b, 0)
}

func accountName(i int) string { return fmt.Sprint("a", i) }

// feeder writes payments at a fixed rate. Their contents depend only on the seed.
type feeder struct {
	kafka  *kafka
	model  *model.Model
	random *rand.Rand
	sent   int64
	seq    [accounts]int64
}

func (f *feeder) eventTime() int64 { return firstEventTime + f.sent*paymentInterval.Milliseconds() }

func (f *feeder) next() *kgo.Record {
	account := f.random.IntN(accounts)
	f.seq[account]++
	f.sent++
	p := model.Payment{
		Account: accountName(account), Merchant: fmt.Sprint("m", f.random.IntN(merchants)), Seq: f.seq[account],
		Cents: 1 + f.random.Int64N(10_000), At: f.eventTime() - f.random.Int64N(model.MaxDisorder), Order: f.sent%paymentsPerOrder == 0,
	}
	f.model.Add(p)
	return &kgo.Record{Topic: inputTopic, Partition: int32(account % inputPartitions), Key: []byte(p.Account), Value: encodeAvro(p)}
}

// run writes payments until stop is closed, and then advances the watermark past all windows.
func (f *feeder) run(ctx context.Context, stop <-chan struct{}) error {
	for began := time.Now(); ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-stop:
			f.model.EndInput()
			return f.kafka.broadcast(ctx, inputTopic, inputPartitions, encodeAvro(model.Payment{At: f.eventTime() + model.LongestWindow + 5000}))
		case <-time.After(300 * time.Millisecond):
		}
		var records []*kgo.Record
		for due := int64(time.Since(began) / paymentInterval); f.sent < due; {
			records = append(records, f.next())
		}
		if err := f.kafka.produce(ctx, records); err != nil {
			return err
		}
	}
}
