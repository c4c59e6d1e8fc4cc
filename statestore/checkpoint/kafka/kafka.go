// Package kafka keeps checkpoint files as records of a compacted topic, so that a cluster needs no storage but Kafka.
//
// It hides how a log becomes a storage that creates a file once. Its invariant: who has a name is decided by the order of the
// records in the topic's first partition, in which every write has a token of its own, and every process comes to the same answer,
// however much of the log has been compacted when it reads it. Nobody is fenced and nobody leads.
//
//	partition 0    file/TOKEN      a small file with its content, or where the parts of a large one are
//	               deleted/TOKEN   that the file of another token is there no more
//	               write/TOKEN     that parts are written of a file that is not there yet
//	               given-up/TOKEN  that what comes of the write of another token is no file
//	the others     part/TOKEN/N    a part of a large file
//
// A file is there whose record came while there was none of its name. What lost, and what is deleted, is removed by the next
// Delete of any process, in an order after each step of which the rest says the same. record.go has the bytes.
//
// It knows no Kafka client: the topic is handed in. It is not for files that many processes write under one name again and again.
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
	// Partitions is how many a topic should have: large files that are written at once go to several, and so to several brokers.
	Partitions = 9
	// patience is how long one operation is tried, as on S3: a broker that is killed is back in seconds, or another has its partitions.
	patience = time.Minute
	// readBytes of the first partition are read at once.
	readBytes = 8 << 20
)

// Topic is a log of several partitions. Its calls are safe from several goroutines and wait out what heals until ctx ends.
type Topic interface {
	// Partitions is how many there are: two or more.
	Partitions() int
	// Append makes records durable in one piece, each of them a key and a value, and returns the offset of the first; the others follow
	// it. After an error they may be there all the same, once.
	Append(ctx context.Context, partition int, records ...[2][]byte) (int64, error)
	// Start and End are the offset of the first record and the one after the last; an end below least is waited for.
	Start(ctx context.Context, partition int) (int64, error)
	End(ctx context.Context, partition int, least int64) (int64, error)
	// Read visits some records in order from an offset on, which is below the end, and returns where to go on. Keys and values are
	// views that end with the visit.
	Read(ctx context.Context, partition int, from int64, bytes int, visit func(offset int64, key, value []byte)) (next int64, err error)
	// Lag is how long a record is found at least after a later one of its key was written, and Retention how long that one is, when
	// it has no value.
	Lag() time.Duration
	Retention() time.Duration
}

var errLate = errors.New("reading took longer than the topic's compaction lag: the process was paused, or the topic is too large")

// Storage is a checkpoint.Storage; see there. A file that is open here outlives its deletion by this process, and not one
// by another.
type Storage struct {
	topic   Topic
	reading chan struct{} // capacity 1: held by who reads the first partition

	mu      sync.Mutex // guards what follows, and what index holds
	index   *index
	asOf    time.Time       // the index had all there was, or was begun
	seen    int64           // up to where the indexes before it were read
	readers map[string]int  // of large files, by token
	heard   map[string]sign // of who writes in parts, by token, at the last Delete
}

// Open reads what is in the topic.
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

// refresh makes the index hold all that is in the topic when it is called, and then looks at it: later on it may be an empty one again.
func (s *Storage) refresh(ctx context.Context, look func(*index)) error {
	err := s.readAll(ctx, look)
	if errors.Is(err, errLate) { // the clock may have been set forward; what was read is kept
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

// readTo makes the index hold all below an offset, behind which nothing was at a time. It ends within the topic's lag after that: so
// at the place of every record that came since, it has seen what was there when that was written.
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

// following is the index to read on with: an empty one when records may have been removed since, and what removed them too. That takes the
// place of the other before it is read, so that who comes next goes on where the time of this caller ends.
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

// renew puts an empty index in the place of the one that is there. The caller has the lock.
func (s *Storage) renew(next int64, asOf time.Time) {
	s.seen = max(s.seen, s.index.next)
	s.index, s.asOf = newIndex(next, s.index.writes), asOf
}

// since is the time since t. Clocks of machines that sleep stand still, and those on the wall are set.
func since(t time.Time) time.Duration { return max(time.Since(t), time.Now().Round(0).Sub(t.Round(0))) }

// take looks at the index when it has all that is wanted; else it returns where to read on. Who is late may have missed what was replaced,
// but not what replaced it, which is further on: so the index can be read on, unless that may be gone as well.
func (s *Storage) take(x *index, end int64, at time.Time, look func(*index)) (next int64, done bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case since(at) > s.topic.Lag()/2:
		if since(s.asOf) > s.topic.Retention()/2 {
			s.renew(0, time.Time{}) // the next one begins anew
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
	for n, r := range records { // nothing came between, so that they need not be read
		if err := s.index.apply(offset+int64(n), string(r[0]), r[1]); err != nil {
			return 0, err
		}
	}
	s.asOf = began
	return offset, nil
}

// fence is the key of records that say nothing: see Refresh.
const fence = "fence"

// Refresh writes a record and reads up to it; see checkpoint.Storage. A broker that leads the partition no more, and does not know it, names an end from
// before, but takes no record.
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
