package redisio

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/feed"
)

const (
	// blockTimeout ends a blocking read, so that a dead connection or a deleted stream is noticed.
	blockTimeout = 5 * time.Second
	// fetchBytes is the size that the number of entries per request adapts to.
	fetchBytes    = 4 << 20
	maxFieldBytes = 1 << 10 // for the name of a field
	idHeader      = "redis-id"
)

// stream reads one stream.
type stream struct {
	spec      *functions.Ingress
	topic     int
	partition router.Partition
	latest    bool                   // start at the end
	start     atomic.Pointer[cursor] // nil until resolved
	count     int                    // entries to request
	announced bool                   // a batch has reported the stream's end
	retry     feed.Retry

	end, startTime atomic.Int64 // see router.Extent
	paused         atomic.Bool
	resumed        chan struct{} // capacity 1
}

func newStream(c *Config, topic int) *stream {
	s := &stream{
		spec: &c.Ingress, topic: topic, partition: router.Partition{Ingress: c.Ingress.ID, Topic: c.Ingress.Topics[topic].Topic},
		latest: !c.Started && c.Ingress.Start.Type == "latest", count: 1, retry: feed.Retry{Ingress: c.Ingress.ID, Log: c.Log},
		resumed: make(chan struct{}, 1),
	}
	for _, p := range c.Positions {
		if last, counted, ok := strings.Cut(string(p.State), " "); ok && p.Partition == s.partition {
			s.start.Store(&cursor{last: parseID(last), offset: p.Offset, counted: parseID(counted)})
		}
	}
	return s
}

func (s *stream) position(c cursor) router.Position {
	return router.Position{Partition: s.partition, Offset: c.offset, LeaderEpoch: -1, State: router.State(c.last.String() + " " + c.counted.String())}
}

func (s *stream) named(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("stream %q on Redis at %s: %w", s.partition.Topic, s.spec.Redis.Address, err)
}

func permanent(err error) bool {
	return errors.Is(err, router.ErrTopicGone) || errors.Is(err, router.ErrTruncated) || errors.Is(err, router.ErrUnreadable)
}

func (s *stream) run(ctx context.Context, client *redis.Client, queue *feed.Queue) (err error) {
	var at cursor
	if start := s.start.Load(); start != nil {
		at = *start
	}
	for idle := false; err == nil && ctx.Err() == nil; {
		if idle { // the next request reports any error
			client.XRead(ctx, &redis.XReadArgs{Streams: []string{s.partition.Topic, at.last.String()}, Count: 1, Block: blockTimeout})
		}
		s.retry.Do(ctx, func() (failure error) {
			if idle, failure = s.advance(ctx, client, queue, &at); permanent(failure) {
				err, failure = failure, nil
			}
			return s.named(failure)
		})
	}
	return s.named(err)
}

// advance queues the entries after at, and reports whether it reached the end of the stream.
func (s *stream) advance(ctx context.Context, client *redis.Client, queue *feed.Queue, at *cursor) (idle bool, err error) {
	info, entries, err := s.fetch(ctx, client, *at)
	if err != nil {
		return false, err
	}
	first := s.start.Load() == nil
	if first {
		if at.offset = info.EntriesAdded - info.Length; s.latest {
			*at, entries = endOf(info), nil
		}
		s.start.Store(new(*at))
	}
	if err := at.verify(info); err != nil {
		return false, err
	}
	batch, cursors, largest := &feed.Batch{Topic: s.topic, HighWater: info.EntriesAdded}, []cursor{*at}, 1
	missing := max(at.missing(info), 0)
	for _, entry := range entries {
		record, size, invalid := s.record(entry)
		record.Offset, largest = at.offset, max(largest, size)
		batch.Add(record, invalid)
		at.last, at.offset = parseID(entry.ID), at.offset+1
		cursors = append(cursors, *at)
	}
	changed := !s.announced || len(entries) > 0 || *at != endOf(info)
	if idle = len(entries) < s.count; idle {
		missing = max(info.EntriesAdded-at.offset, 0)
		*at = endOf(info)
	} else {
		at.offset += missing
	}
	if cursors[len(entries)], batch.Missing = *at, int(missing); missing > 0 {
		s.retry.Log.Warn("stream entries were deleted or trimmed before the job read them, and count as skipped",
			"ingress", s.spec.ID, "stream", s.partition.Topic, "entries", missing, "warning", "input-lost", "subject", s.spec.ID)
	}
	if changed {
		s.announced = true
		s.count = min(max(fetchBytes/largest, 1), feed.BatchRecords)
		batch.After = func(n int) router.Position { return s.position(cursors[n]) }
		s.put(ctx, client, queue, batch)
	}
	return idle, nil
}

// fetch reads the stream's counters and entries in one transaction, so no trim can come between
// them. A stream that does not exist is empty.
func (s *stream) fetch(ctx context.Context, client *redis.Client, at cursor) (*redis.XInfoStream, []redis.XMessage, error) {
	tx := client.TxPipeline()
	entries := tx.XRangeN(ctx, s.partition.Topic, "("+at.last.String(), "+", int64(s.count))
	info := tx.XInfoStream(ctx, s.partition.Topic)
	switch _, err := tx.Exec(ctx); {
	case redis.HasErrorPrefix(err, "no such key"):
		return &redis.XInfoStream{}, nil, nil
	case err != nil:
		return nil, nil, err
	case info.Val().MaxDeletedEntryID == "":
		return nil, nil, fmt.Errorf("%w: Redis 7 or later is required", router.ErrUnreadable)
	}
	return info.Val(), entries.Val(), nil
}

// record converts an entry. An invalid entry keeps its fields as headers, for the dead letter.
func (s *stream) record(entry redis.XMessage) (r router.Record, size int, invalid error) {
	valueField := s.spec.Redis.ValueField
	for _, name := range slices.Sorted(maps.Keys(entry.Values)) {
		text, _ := entry.Values[name].(string)
		switch size += len(name) + len(text); {
		case name == valueField:
			r.Value = []byte(text)
			continue
		case len(name) > maxFieldBytes:
			name, invalid = name[:maxFieldBytes], fmt.Errorf("entry %s has a field name of more than %d bytes", entry.ID, maxFieldBytes)
		case valueField == "" && !utf8.ValidString(text):
			invalid = fmt.Errorf("field %.80q of entry %s is not UTF-8; set valueField to read binary data", name, entry.ID)
		}
		r.Headers = append(r.Headers, router.Header{Key: name, Value: []byte(text)})
	}
	switch {
	case invalid != nil:
	case valueField == "":
		r.Headers = r.Headers[:0]
		r.Value, invalid = json.Marshal(entry.Values)
	case r.Value == nil:
		invalid = fmt.Errorf("entry %s has no field %q (valueField)", entry.ID, valueField)
	}
	r.Headers = append(r.Headers, router.Header{Key: idHeader, Value: []byte(entry.ID)})
	r.Time, r.Oversized = int64(parseID(entry.ID).millis), max(size, len(r.Value)) > s.spec.Invalid.MaxBytes
	return r, size, invalid
}
