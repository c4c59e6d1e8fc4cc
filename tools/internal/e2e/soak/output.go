package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"sync/atomic"

	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

// maxUnreadOrders is more than can finish within stallLimit.
const maxUnreadOrders = 4096

// output checks the committed records of the output topic.
type output struct {
	kafka    *kafka
	model    *model.Model
	finished chan<- string // receives the ID of each finished order
	ended    atomic.Int32  // partitions that were read to their end
}

func (o *output) run(ctx context.Context) error {
	o.kafka.client.AddConsumeTopics(outputTopic)
	return every(ctx, pollInterval/2, o.poll)
}

func (o *output) poll(ctx context.Context) error {
	fetches := o.kafka.client.PollFetches(ctx)
	if err := fetches.Err(); err != nil && ctx.Err() == nil {
		log.Print("  retrying: read the output: ", err)
	}
	for _, record := range fetches.Records() {
		if string(record.Key) == endKey {
			o.ended.Add(1)
			continue
		}
		var r model.Result
		err := json.Unmarshal(record.Value, &r)
		if err == nil {
			err = o.model.Observe(r)
		}
		if err != nil {
			return fmt.Errorf("%s[%d]@%d: %w", record.Topic, record.Partition, record.Offset, err)
		}
		if r.Kind == model.Order {
			select {
			case o.finished <- r.ID:
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// drain waits until all records have been checked. The job must have stopped.
func (o *output) drain(ctx context.Context) error {
	if err := o.kafka.broadcast(ctx, outputTopic, outputPartitions, nil); err != nil {
		return err
	}
	return eventually(ctx, func() error {
		if n := o.ended.Load(); n < outputPartitions {
			return fmt.Errorf("only %d partitions of %s are readable to their end", n, outputTopic)
		}
		return nil
	})
}
