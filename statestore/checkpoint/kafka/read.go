package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/weir-run/weir/internal/base/commitpath"
	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// readParts limits the parts per fetch, so that they arrive within the request timeout.
const readParts = 8

// errGone means that a record is no longer at its offset.
var errGone = errors.New("the file was deleted while being read")

// Open reads a file; see checkpoint.Storage.
func (s *Storage) Open(ctx context.Context, name string) (checkpoint.File, error) {
	if err := checkpoint.CheckName(name); err != nil {
		return nil, err
	}
	if commitpath.Fence.In(ctx) { // Create and Refresh have read the log up to their own record
		if content := s.remembered(name); content != nil {
			return smallFile{bytes.NewReader(content)}, nil
		}
	}
	for {
		f, err := s.open(ctx, name)
		if errors.Is(err, errGone) { // the file has been deleted or replaced
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("open %s: %w", name, err)
		}
		return f, nil
	}
}

// remembered returns a file as of the last record that was read, or nil if it is not in memory.
func (s *Storage) remembered(name string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.index.file(name); e != nil && s.index.whole {
		return e.content
	}
	return nil
}

func (s *Storage) open(ctx context.Context, name string) (checkpoint.File, error) {
	within, cancel := storagewatch.WithTimeout(ctx, patience)
	defer cancel()
	var e *entry
	var content []byte
	if err := s.refresh(within, func(x *index) { e, content = s.look(x, name) }); err != nil {
		return nil, err
	}
	switch {
	case e == nil:
		return nil, checkpoint.ErrNotExist
	case e.kind == large:
		return &largeFile{record: &e.record, close: func() { s.closed(e.token) }, fetch: func(first, count int) ([]byte, error) {
			return s.fetch(ctx, &e.record, first, count)
		}}, nil
	case content == nil:
		var err error
		if content, err = s.readSmall(within, e); err != nil {
			return nil, err
		}
	}
	return smallFile{bytes.NewReader(content)}, nil
}

// look finds a file and its cached content, and counts a large file's reader. The caller has s.mu.
func (s *Storage) look(x *index, name string) (e *entry, content []byte) {
	if e = x.file(name); e == nil {
		return nil, nil
	}
	if e.kind == large {
		s.readers[e.token]++
	}
	return e, e.content
}

// readSmall reads a small file that is not in memory any more.
func (s *Storage) readSmall(ctx context.Context, e *entry) (content []byte, err error) {
	_, readErr := s.topic.Read(ctx, 0, e.offset, 1, func(offset int64, key, value []byte) {
		if offset != e.offset {
			return
		}
		var r *record
		if r, err = decode(string(key), value); err == nil {
			content = append([]byte{}, r.content...)
		}
	})
	if err = errors.Join(readErr, err); err == nil && content == nil {
		err = errGone
	}
	return content, err
}

type smallFile struct{ *bytes.Reader }

// Close does nothing.
func (smallFile) Close() error { return nil }

// closed releases one reader.
func (s *Storage) closed(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readers[token]--; s.readers[token] == 0 {
		delete(s.readers, token)
	}
}

// fetch reads up to count consecutive parts of a file, and at least one.
func (s *Storage) fetch(ctx context.Context, r *record, first, count int) ([]byte, error) {
	ctx, cancel := storagewatch.WithTimeout(ctx, patience)
	defer cancel()
	next, last := first, min(first+count, len(r.parts))
	b := make([]byte, 0, min(int64(last)*partBytes, r.size)-int64(first)*partBytes)
	_, err := s.topic.Read(ctx, r.partition, r.parts[first], count*partBytes, func(offset int64, key, value []byte) {
		if next < last && offset == r.parts[next] && string(key) == string(partKey(r.token, next)) {
			b = append(b, value...)
			next++
		}
	})
	if err == nil && next == first {
		err = fmt.Errorf("%w: %w", checkpoint.ErrNotExist, errGone)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", r.name, err)
	}
	return b, nil
}

// largeFile is an open multipart file.
type largeFile struct {
	*record
	fetch  func(first, count int) ([]byte, error) // ends with the context of Open
	close  func()
	closed sync.Once

	mu   sync.Mutex // guards what follows
	at   int64      // file offset of last
	last []byte     // the result of the last fetch
}

// Size returns the file's length.
func (f *largeFile) Size() int64 { return f.size }

// ReadAt reads from the last fetch if it can, and otherwise from the topic.
func (f *largeFile) ReadAt(b []byte, at int64) (int, error) {
	return checkpoint.ReadPieces(b, at, f.name, f.size, f.from)
}

// from returns bytes from offset at. It may return fewer or more than want.
func (f *largeFile) from(at, want int64) ([]byte, error) {
	f.mu.Lock()
	begin, last := f.at, f.last
	f.mu.Unlock()
	if at < begin || at >= begin+int64(len(last)) {
		first := at / partBytes
		var err error
		if last, err = f.fetch(int(first), min(partsOf(at-first*partBytes+want), readParts)); err != nil {
			return nil, err
		}
		begin = first * partBytes
		f.mu.Lock()
		f.at, f.last = begin, last
		f.mu.Unlock()
	}
	return last[at-begin:], nil
}

// Close releases the file.
func (f *largeFile) Close() error {
	f.closed.Do(f.close)
	return nil
}
