package admin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProduceBatch writes records, in order within each partition, and returns how many of them all
// replicas acknowledged. After an error, those are not necessarily the first ones.
func (c *Client) ProduceBatch(ctx context.Context, records []ProducedRecord) (written int, err error) {
	batch := make([]*kgo.Record, len(records))
	for i := range records {
		r := &records[i]
		batch[i] = &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			batch[i].Headers = append(batch[i].Headers, kgo.RecordHeader(h))
		}
	}
	err = c.guarded(ctx, func(ctx context.Context) error {
		results := c.cl.ProduceSync(ctx, batch...)
		for _, result := range results {
			if result.Err == nil {
				written++
			}
		}
		return results.FirstErr()
	})
	if err != nil {
		return written, fmt.Errorf("produce: %w", named(err))
	}
	return written, nil
}
