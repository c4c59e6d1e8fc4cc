package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

const (
	// maxStdinBytes limits the temporary copy of the input of --stdin.
	maxStdinBytes = 1 << 30
	// A batch is sent when it reaches either limit.
	maxBatchRecords = 5000
	maxBatchBytes   = 4 << 20
)

// produced is the output of weir produce for one record.
type produced struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Tombstone bool   `json:"tombstone,omitempty"`
}

// producedLines is the output of weir produce --stdin.
type producedLines struct {
	Topic      string `json:"topic"`
	Records    int    `json:"records"`
	Tombstones int    `json:"tombstones"`
}

func produceCommand(s *shell) *cobra.Command {
	var headers []string
	var record kafkaio.ProducedRecord
	var lines recordtext.Lines
	cmd := &cobra.Command{
		Use:   "produce TOPIC (KEY [VALUE] | --stdin)",
		Short: "Write records to a Kafka topic",
		Long: `Writes one record and prints its partition and offset. A VALUE of - is read from standard input.
Without VALUE, the record is a tombstone.

With --stdin, each line is a record: either "key value", split at the first tab or else the first
space, or {"key": ..., "value": ..., "headers": {...}} as weir consume -o json prints it. A null
value is a tombstone. All input (at most 1 GiB) is parsed before the first record is written.`,
		Example: `  weir produce clicks ann 5
  weir produce clicks ann - --header source=test <click.json
  printf 'ann 5\nbob 7\n' | weir produce clicks --stdin
  weir produce orders --stdin --key-field id <orders.jsonl`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch lines.Format {
			case recordtext.DetectFormat, recordtext.JSONLines:
				return arguments(1, 1)(cmd, args)
			case recordtext.TextLines, "":
				if lines.KeyField != "" {
					return usererr.Usagef("--key-field requires --stdin with JSON lines")
				}
				if lines.Format == "" {
					return arguments(2, 3)(cmd, args)
				}
				return arguments(1, 1)(cmd, args)
			}
			return usererr.Usagef("--stdin=%s: want auto, json or text", lines.Format)
		},
		ValidArgsFunction: s.completeTopics,
	}
	encoding := acceptKeys(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		ctx, cancel := s.withTimeout(cmd)
		defer cancel()
		record.Topic, lines.KeyEncoding = args[0], *encoding
		if len(args) == 3 {
			if record.Value, err = s.argument(ctx, args[2]); err != nil {
				return err
			}
		}
		if record.Headers, err = parseHeaders(headers); err != nil {
			return err
		}
		broker, err := s.broker(ctx, cmd.Flags())
		if err != nil {
			return err
		}
		defer broker.Close()
		if err := needTopic(ctx, broker, record.Topic); err != nil {
			return err
		}
		if lines.Format != "" {
			return produceLines(ctx, s, lines, &batchProducer{broker: broker, template: record})
		}
		record.Key = []byte(args[1])
		return produceOne(ctx, s, broker, &record)
	}
	cmd.Flags().StringVar(&lines.Format, "stdin", "", "read one record per line from standard input; --stdin=json or --stdin=text forces the format")
	cmd.Flags().Lookup("stdin").NoOptDefVal = recordtext.DetectFormat
	cmd.Flags().StringVar(&lines.KeyField, "key-field", "", "with --stdin, send each JSON object whole and take its key from this top-level field")
	cmd.Flags().Int32Var(&record.Partition, "partition", -1, "partition to write to; -1 selects it by key")
	cmd.Flags().StringArrayVar(&headers, "header", nil, "header to add, as name=value; can be repeated")
	return s.brokerFlags(cmd)
}

func parseHeaders(texts []string) (headers []router.Header, err error) {
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return nil, usererr.Usagef("--header %s: want name=value", text)
		}
		headers = append(headers, router.Header{Key: name, Value: []byte(value)})
	}
	return headers, nil
}

func produceOne(ctx context.Context, s *shell, broker *kafkaio.Client, record *kafkaio.ProducedRecord) (err error) {
	p := produced{Topic: record.Topic, Tombstone: record.Value == nil}
	if p.Partition, p.Offset, err = broker.Produce(ctx, record); err != nil {
		return unknownTopic(err, record.Topic)
	}
	note := ""
	if p.Tombstone {
		note = "tombstone (no VALUE given; use - to read the value from standard input)"
	}
	return s.show(p, func(t *table) { t.row("produced", fmt.Sprintf("%s[%d]@%d", p.Topic, p.Partition, p.Offset), note) })
}

// produceLines parses all input before it writes, so that running the command again after fixing a
// bad line duplicates nothing.
func produceLines(ctx context.Context, s *shell, lines recordtext.Lines, producer *batchProducer) error {
	spool, err := os.CreateTemp("", "weir-produce-")
	if err != nil {
		return fmt.Errorf("buffer standard input: %w", err)
	}
	defer spool.Close() // temporary
	if err := os.Remove(spool.Name()); err != nil {
		return fmt.Errorf("buffer standard input: %w", err)
	}
	total, err := interruptible(ctx, func() (producedLines, error) { return countLines(lines, io.TeeReader(s.in, spool)) })
	if err != nil {
		return usererr.WithHint(fmt.Errorf("standard input: %w", err), "no records were written")
	}
	err = lines.Each(io.NewSectionReader(spool, 0, maxStdinBytes), func(r recordtext.Record) error { return producer.add(ctx, r) })
	if err == nil {
		err = producer.flush(ctx)
	}
	if err != nil {
		return usererr.WithHint(err, fmt.Sprintf("%d of %d records were acknowledged; the failed batch has lines %d to %d",
			producer.written, total.Records, producer.firstLine, producer.lastLine))
	}
	total.Topic = producer.template.Topic
	summary := plural(total.Records, "record") + " to " + total.Topic
	if total.Tombstones > 0 {
		summary += ", including " + plural(total.Tombstones, "tombstone")
	}
	return s.show(total, func(t *table) { t.row("produced", summary) })
}

func countLines(lines recordtext.Lines, in io.Reader) (total producedLines, err error) {
	limited := &io.LimitedReader{R: in, N: maxStdinBytes + 1}
	err = lines.Each(limited, func(r recordtext.Record) error {
		total.Records++
		if r.Value == nil {
			total.Tombstones++
		}
		return nil
	})
	if limited.N == 0 {
		err = fmt.Errorf("larger than the limit of %s; split the input", functions.FormatSize(maxStdinBytes))
	}
	return total, err
}

// batchProducer writes parsed lines to one topic in batches.
type batchProducer struct {
	broker   *kafkaio.Client
	template kafkaio.ProducedRecord // the topic, partition and headers from the command line
	written  int

	batch               []kafkaio.ProducedRecord
	bytes               int
	firstLine, lastLine int
}

func (p *batchProducer) add(ctx context.Context, line recordtext.Record) error {
	if p.lastLine = line.Line; len(p.batch) == 0 {
		p.firstLine = line.Line
	}
	record := p.template
	record.Key, record.Value, record.Headers = line.Key, line.Value, slices.Clip(record.Headers)
	p.bytes += len(line.Key) + len(line.Value)
	for _, name := range slices.Sorted(maps.Keys(line.Headers)) {
		record.Headers = append(record.Headers, router.Header{Key: name, Value: line.Headers[name]})
		p.bytes += len(name) + len(line.Headers[name])
	}
	if p.batch = append(p.batch, record); len(p.batch) < maxBatchRecords && p.bytes < maxBatchBytes {
		return nil
	}
	return p.flush(ctx)
}

func (p *batchProducer) flush(ctx context.Context) error {
	written, err := p.broker.ProduceBatch(ctx, p.batch)
	p.written += written
	p.batch, p.bytes = p.batch[:0], 0
	return err
}
