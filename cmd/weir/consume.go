package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router/kafkaio"
)

// consumed is one record as weir consume shows it.
type consumed struct {
	Topic     string                      `json:"topic"`
	Partition int32                       `json:"partition"`
	Offset    int64                       `json:"offset"`
	Time      time.Time                   `json:"time"`
	Key       recordtext.Bytes            `json:"key"`   // null: no key
	Value     recordtext.Bytes            `json:"value"` // null: a tombstone
	Headers   map[string]recordtext.Bytes `json:"headers,omitempty"`
}

func consumeCommand(s *shell) *cobra.Command {
	var from string
	var toEnd bool
	what := kafkaio.Consumption{}
	cmd := &cobra.Command{
		Use:   "consume TOPIC",
		Short: "Print the records of a Kafka topic",
		Long: `Prints committed records and waits for new ones, until it is interrupted or reaches the limit set by
--number, --to-end or an explicit --timeout.`,
		Example: `  weir consume counts -n 3
  weir consume counts --from end -o json`,
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			offset, err := offsetOf(from)
			if err != nil {
				return err
			}
			what.Topic, what.Offset, what.Follow = args[0], offset, !toEnd
			patient := what.Follow && !cmd.Flags().Changed("timeout")
			ctx, cancel := s.withTimeout(cmd)
			if patient {
				ctx, cancel = context.WithCancel(cmd.Context())
			}
			defer cancel()
			broker, err := s.broker(ctx, cmd.Flags())
			if err != nil {
				return err
			}
			defer broker.Close()
			if err := needTopic(ctx, broker, what.Topic); err != nil {
				return err
			}
			err = broker.Consume(ctx, what, func(r *kafkaio.ConsumedRecord) error { return printRecord(s, r) })
			if patient && what.Count == 0 && errors.Is(err, context.Canceled) {
				return nil // interrupting is how it ends
			}
			return unknownTopic(err, what.Topic)
		},
	}
	cmd.Flags().IntVarP(&what.Count, "number", "n", 0, "exit after this many records")
	cmd.Flags().StringVar(&from, "from", "start", "where to start: start, end or an offset")
	cmd.Flags().Int32Var(&what.Partition, "partition", -1, "read this partition only")
	cmd.Flags().BoolVar(&toEnd, "to-end", false, "exit at the current end of the topic")
	cmd.Flags().BoolVar(&what.Uncommitted, "uncommitted", false, "include records of open and aborted transactions")
	return s.brokerFlags(cmd)
}

func offsetOf(from string) (int64, error) {
	switch from {
	case "start":
		return kafkaio.FromStart, nil
	case "end":
		return kafkaio.FromEnd, nil
	}
	offset, err := strconv.ParseInt(from, 10, 64)
	if err != nil || offset < 0 {
		return 0, usererr.Usagef("--from %s: want start, end, or an offset", from)
	}
	return offset, nil
}

// printRecord writes one record on one line; as YAML, as one element of a list.
func printRecord(s *shell, r *kafkaio.ConsumedRecord) error {
	if s.output == "table" {
		_, err := fmt.Fprintf(s.out, "%s  %s\n", bytesText(r.Key, recordtext.FormatKey), bytesText(r.Value, printable))
		return err
	}
	c := consumed{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Time, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		if c.Headers == nil {
			c.Headers = map[string]recordtext.Bytes{}
		}
		c.Headers[h.Key] = h.Value
	}
	if s.output == "yaml" {
		return s.show([]consumed{c}, nil)
	}
	return json.NewEncoder(s.out).Encode(c)
}

// bytesText is text for a terminal: absent bytes are (none).
func bytesText(b []byte, format func(string) string) string {
	if b == nil {
		return "(none)"
	}
	return format(string(b))
}
