package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/tools/internal/bench/feed"
)

const (
	nexmarkVersion = "0.2.0" // of the crate
	// nexmarkStart replaces the generator's start time, which is the current time, so that every run
	// has the same events.
	nexmarkStart = 1_700_000_000_000
)

// digest identifies a multiset of records, whatever their order.
type digest struct {
	Records int64
	Sum     uint64 // of the records' hashes
}

func (d *digest) add(value []byte) {
	hash := sha256.Sum256(value)
	d.Records++
	d.Sum += binary.LittleEndian.Uint64(hash[:])
}

// generator returns the command that prints the events, and installs it if necessary.
func (b *nexmarkBench) generator(ctx context.Context) (*exec.Cmd, error) {
	root := filepath.Join(b.cache, "nexmark-"+nexmarkVersion)
	path := filepath.Join(root, "bin", "nexmark")
	if _, err := os.Stat(path); err != nil {
		install := exec.CommandContext(ctx, "cargo", "install", "nexmark", "--version", nexmarkVersion, "--features", "bin", "--root", root)
		if out, err := install.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("install the nexmark crate, which needs Rust: %w: %s", err, out)
		}
	}
	return exec.CommandContext(ctx, path, "--no-wait", "-n", strconv.FormatInt(b.events, 10)), nil
}

// fill writes the events to all partitions in turn, without keys, and with their times as record
// timestamps.
func (b *nexmarkBench) fill(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client, err := kgo.NewClient(b.kafka.Seeds, kgo.DefaultProduceTopic(b.in), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	cmd, err := b.generator(ctx)
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	lines, sent, shift := bufio.NewScanner(out), feed.NewSent(), int64(0)
	for lines.Scan() {
		event := bytes.Clone(lines.Bytes())
		if b.input.Records == 0 {
			shift = nexmarkStart - shiftTime(event, `"date_time":`, 0)
		}
		shiftTime(event, `"expires":`, shift)
		at := shiftTime(event, `"date_time":`, shift)
		b.input.add(event)
		b.inputBytes += len(event)
		client.Produce(ctx, &kgo.Record{Value: event, Timestamp: time.UnixMilli(at)}, sent.Done)
	}
	if lines.Err() != nil {
		cancel()
	}
	return errors.Join(lines.Err(), cmd.Wait(), sent.Wait(ctx, client))
}

// shiftTime moves a 13-digit timestamp in place, and returns it, or 0 if the event has none.
func shiftTime(event []byte, field string, shift int64) int64 {
	_, rest, _ := bytes.Cut(event, []byte(field))
	at, err := strconv.ParseInt(string(rest[:min(len(rest), 13)]), 10, 64)
	if err != nil {
		return 0
	}
	strconv.AppendInt(rest[:0], at+shift, 10)
	return at + shift
}

// drain returns the digest of a topic's committed records, and deletes the topic.
func (b *nexmarkBench) drain(ctx context.Context, topic string) (d digest, err error) {
	ends, err := b.kafka.Admin.ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return d, err
	}
	_, _, err = b.kafka.verify(ctx, topic, ends, func(_, value []byte) error {
		d.add(value)
		return nil
	})
	return d, errors.Join(err, b.kafka.deleteAndWait(ctx, topic))
}
