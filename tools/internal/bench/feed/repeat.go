package feed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Repeat takes n records from next and writes that block to a topic several times, with lz4. The
// block is compressed only once, and is kept in memory.
func (k *Kafka) Repeat(ctx context.Context, topic string, n, times int64, next func() (key, value []byte)) error {
	bulk, err := k.Bulk(ctx, topic)
	if err != nil {
		return err
	}
	var block [][]kmsg.RecordBatch
	for n > 0 {
		for room := true; room && n > 0; n-- {
			room = bulk.add(next())
		}
		batches, err := bulk.takeCompressed()
		if err := errors.Join(err, ctx.Err()); err != nil {
			return fmt.Errorf("compress load: %w", err)
		}
		block = append(block, batches)
	}
	for range times {
		for _, batches := range block {
			copy(bulk.batches, batches)
			if err := bulk.Send(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// takeCompressed empties the pending batches and returns compressed copies.
func (b *Bulk) takeCompressed() ([]kmsg.RecordBatch, error) {
	batches := slices.Clone(b.batches)
	for i, batch := range batches {
		var out bytes.Buffer
		w := lz4.NewWriter(&out)
		// The frame options of the Java client and librdkafka.
		if err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)); err != nil {
			return nil, err
		}
		_, err := w.Write(batch.Records)
		if err := errors.Join(err, w.Close()); err != nil {
			return nil, err
		}
		batches[i].Records, batches[i].Attributes = out.Bytes(), int16(kgo.CodecLz4)
		b.batches[i] = kmsg.RecordBatch{Records: batch.Records[:0]}
	}
	b.added = 0
	return batches, nil
}
