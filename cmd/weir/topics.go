package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router/kafkaio"
)

func topicsCommand(s *shell) *cobra.Command {
	var partitions int
	cmd := &cobra.Command{
		Use:   "topics [TOPIC]",
		Short: "List Kafka topics, describe one, or create one",
		Long: `Lists, describes or creates topics. OFFSETS includes transaction markers, so it can exceed the
number of records.`,
		Example: `  weir topics
  weir topics clicks
  weir topics clicks --create 3`,
		Args:              arguments(0, 1),
		ValidArgsFunction: s.completeTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("create") && (len(args) == 0 || partitions < 1) {
				return usererr.Usagef("--create requires a topic name and at least 1 partition")
			}
			ctx, cancel := s.withTimeout(cmd)
			defer cancel()
			broker, err := s.broker(ctx, cmd.Flags())
			if err != nil {
				return err
			}
			defer broker.Close()
			if len(args) == 0 {
				return listTopics(ctx, s, broker)
			}
			if partitions > 0 {
				if err := createTopic(ctx, broker, args[0], partitions); err != nil {
					return err
				}
			}
			return describeTopic(ctx, s, broker, args[0])
		},
	}
	cmd.Flags().IntVar(&partitions, "create", 0, "create TOPIC with this many partitions")
	return s.brokerFlags(cmd)
}

func createTopic(ctx context.Context, broker *kafkaio.Client, topic string, partitions int) error {
	there, _, err := broker.Exists(ctx, topic)
	if err != nil {
		return err
	}
	if there {
		return usererr.New(fmt.Sprintf("topic %q already exists; nothing was changed", topic), "weir topics "+topic+" describes it")
	}
	return broker.Create(ctx, topic, partitions, nil)
}

func listTopics(ctx context.Context, s *shell, broker *kafkaio.Client) error {
	all, err := broker.Topics(ctx)
	if err != nil {
		return err
	}
	if all == nil {
		all = []kafkaio.TopicDescription{}
	}
	return s.show(all, func(t *table) {
		t.row("TOPIC", "PARTITIONS", "REPLICAS", "OFFSETS")
		for i := range all {
			t.row(all[i].Name, len(all[i].Partitions), all[i].Replicas, count(offsets(&all[i])))
		}
	})
}

// offsets is the number of offsets in a topic's log: its records, and the marks of transactions.
func offsets(d *kafkaio.TopicDescription) (n int64) {
	for _, p := range d.Partitions {
		n += p.End - p.Start
	}
	return n
}

func describeTopic(ctx context.Context, s *shell, broker *kafkaio.Client, topic string) error {
	if err := needTopic(ctx, broker, topic); err != nil {
		return err
	}
	d, err := broker.Describe(ctx, topic)
	if err != nil {
		return unknownTopic(err, topic)
	}
	return s.show(d, func(t *table) {
		t.row("PARTITION", "LEADER", "START", "END")
		for _, p := range d.Partitions {
			t.row(p.ID, p.Leader, p.Start, p.End)
		}
		for key, value := range d.Configs {
			t.row(key, value)
		}
	})
}
