// Package kafka stores checkpoint files in a compacted topic, so that a cluster needs only Kafka.
//
// It hides how create-if-absent is built on a log. Invariant: every write has a unique token, and
// the order of records in partition 0 decides which write owns a name. All processes reach the same
// result, however much of the log has been compacted. There is no fencing and no leader.
//
//	partition 0    file/TOKEN      a small file's content, or the offsets of a large file's parts
//	               deleted/TOKEN   deletes the file with another token
//	               write/TOKEN     announces the parts of a file that is being written
//	               given-up/TOKEN  aborts the write with another token
//	the others     part/TOKEN/N    a part of a large file
//
// A file record wins if no file has its name at that offset. The next Delete by any process removes
// lost writes and deleted files, in an order that is safe to interrupt. record.go has the format.
//
// The caller supplies the Topic, so the package has no Kafka client. It is not suited to names that
// many processes write repeatedly.
package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/base/storagewatch"
)

const (
	// Partitions is the recommended count. It spreads concurrent large files over several brokers.
	Partitions = 9
	// patience is an operation's timeout, as on S3. Broker restarts and failovers take seconds.
	patience = time.Minute
	// readBytes is the fetch size for partition 0.
	readBytes = 8 << 20
)

// Topic is a partitioned log. Its methods are safe for concurrent use, and retry transient errors
// until ctx ends.
type Topic interface {
	// Partitions returns the partition count, which is at least 2.
	Partitions() int
	// Append durably and atomically writes key-value pairs at consecutive offsets, and returns the
	// first. After an error they may still have been written, at most once.
	Append(ctx context.Context, partition int, records ...[2][]byte) (int64, error)
	// Start and End return the log's start and end offsets. End waits for an offset >= least.
	Start(ctx context.Context, partition int) (int64, error)
	End(ctx context.Context, partition int, least int64) (int64, error)
	// Read visits some records in order, starting at an offset below the end, and returns the next
	// offset. Keys and values are valid only during visit.
	Read(ctx context.Context, partition int, from int64, bytes int, visit func(offset int64, key, value []byte)) (next int64, err error)
	// Lag is the minimum time that a record stays readable after a later one replaces it. Retention
	// is the minimum time that a tombstone stays readable.
	Lag() time.Duration
	Retention() time.Duration
}

var errLate = errors.New("reading took longer than the topic's compaction lag: the process was paused, or the topic is too large")

// Storage implements checkpoint.Storage. An open file stays readable if this process deletes it,
// but not if another does.
type Storage struct {
	topic   Topic
	reading chan struct{} // a lock for reading partition 0

	mu      sync.Mutex // guards what follows, and the contents of index
	index   *index
	asOf    time.Time       // when the index was last current, or was started
	seen    int64           // the highest offset that earlier indexes reached
	readers map[string]int  // of large files, by token
	heard   map[string]sign // heartbeats of multipart writes, by token, as of the last Delete
}

// Open reads the topic's index and returns the storage.
func Open(ctx context.Context, topic Topic) (*Storage, error) {
	if topic.Partitions() < 2 {
		return nil, errors.New("open checkpoint storage: its topic needs two partitions or more")
	}
	s := &Storage{topic: topic, reading: make(chan struct{}, 1), index: newIndex(0, map[string]*outcome{}), readers: map[string]int{}}
	if err := s.refresh(ctx, func(*index) {}); err != nil {
		return nil, fmt.Errorf("open checkpoint storage: %w", err)
	}
	return s, nil
}

// refresh reads to the topic's current end and calls look. Use the index only within look, because
// an empty one may replace it afterwards.
func (s *Storage) refresh(ctx context.Context, look func(*index)) error {
	err := s.readAll(ctx, look)
	if errors.Is(err, errLate) { // the clock may have jumped forward; the retry keeps the progress
		err = s.readAll(ctx, look)
	}
	return err
}

func (s *Storage) readAll(ctx context.Context, look func(*index)) error {
	began := time.Now()
	s.mu.Lock()
	least := max(s.seen, s.index.next)
	s.mu.Unlock()
	end, err := s.topic.End(ctx, 0, least)
	if err != nil {
		return err
	}
	return s.readTo(ctx, end, began, look)
}

// readTo reads up to end, which was the end of the log at the time at. It must finish within the
// compaction lag of that time, so that it judges each newer record by all that preceded it.
func (s *Storage) readTo(ctx context.Context, end int64, at time.Time, look func(*index)) error {
	select {
	case s.reading <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s.reading }()
	x, err := s.following(ctx, end, at)
	if err != nil {
		return err
	}
	for {
		next, done, err := s.take(x, end, at, look)
		if done || err != nil {
			return err
		}
		var wrong error
		next, err = s.topic.Read(ctx, 0, next, readBytes, func(offset int64, key, value []byte) {
			if wrong == nil {
				wrong = s.apply(x, offset, key, value)
			}
		})
		if err = errors.Join(err, wrong); err != nil {
			return err
		}
		s.mu.Lock()
		x.next = max(x.next, next)
		s.mu.Unlock()
	}
}

// following returns the index to continue with, or an empty one if unread tombstones may have
// expired. That is installed before it is filled, so the next caller resumes after a timeout.
func (s *Storage) following(ctx context.Context, end int64, at time.Time) (*index, error) {
	s.mu.Lock()
	x, old := s.index, s.index.next < end && since(s.asOf) > s.topic.Retention()/2
	s.mu.Unlock()
	if !old {
		return x, nil
	}
	start, err := s.topic.Start(ctx, 0)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.renew(start, at)
	return s.index, nil
}

// renew installs an empty index. The caller holds the lock.
func (s *Storage) renew(next int64, asOf time.Time) {
	s.seen = max(s.seen, s.index.next)
	s.index, s.asOf = newIndex(next, s.index.writes), asOf
}

// since uses both clocks, because the monotonic one stops in suspend and the wall clock can jump.
func since(t time.Time) time.Duration { return max(time.Since(t), time.Now().Round(0).Sub(t.Round(0))) }

// take calls look if the index has reached end, and otherwise returns the next offset. A late
// reader may have missed compacted records, but not their replacements, which come later. So the
// index stays usable, unless tombstones may have expired too.
func (s *Storage) take(x *index, end int64, at time.Time, look func(*index)) (next int64, done bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case since(at) > s.topic.Lag()/2:
		if since(s.asOf) > s.topic.Retention()/2 {
			s.renew(0, time.Time{}) // the next read starts over
		}
		return 0, false, errLate
	case x.next < end:
		return x.next, false, nil
	}
	if at.After(s.asOf) {
		s.asOf = at
	}
	x.whole = true
	look(x)
	return 0, true, nil
}

func (s *Storage) apply(x *index, offset int64, key, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := x.apply(offset, string(key), value); err != nil {
		return fmt.Errorf("record %q at offset %d: %w", key, offset, err)
	}
	return nil
}

// change appends records to the first partition.
func (s *Storage) change(ctx context.Context, records ...[2][]byte) (offset int64, err error) {
	began := time.Now()
	if offset, err = s.topic.Append(ctx, 0, records...); err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.index.next != offset {
		return offset, nil
	}
	for n, r := range records { // no other record intervened, so there is no need to read them back
		if err := s.index.apply(offset+int64(n), string(r[0]), r[1]); err != nil {
			return 0, err
		}
	}
	s.asOf = began
	return offset, nil
}

// fence is the key of the no-op records that Refresh writes.
const fence = "fence"

// Refresh writes a record and reads up to it; see checkpoint.Storage. A deposed partition leader
// can report a stale end offset, but cannot accept a write.
func (s *Storage) Refresh(ctx context.Context, _ string) error {
	ctx, cancel := storagewatch.WithTimeout(ctx, patience)
	defer cancel()
	began := time.Now()
	offset, err := s.change(ctx, removal(fence))
	if err == nil {
		err = s.readTo(ctx, offset+1, began, func(*index) {})
	}
	if err != nil {
		return fmt.Errorf("refresh: %w", err)
	}
	return nil
}

// List returns names; see checkpoint.Storage.
func (s *Storage) List(ctx context.Context, prefix string) (names []string, err error) {
	ctx, cancel := storagewatch.WithTimeout(ctx, patience)
	defer cancel()
	if err := s.refresh(ctx, func(x *index) { names = x.list(prefix) }); err != nil {
		return nil, fmt.Errorf("list %q: %w", prefix, err)
	}
	return names, nil
}
