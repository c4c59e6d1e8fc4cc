package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"

	"github.com/weir-run/weir/internal/base/commitpath"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// readAhead is the minimum read. Key groups are adjacent, and a request costs about as much as
	// transferring a megabyte.
	readAhead = 1 << 20
	// tailBytes are fetched by Open: a large file's footer, or all of a small file. Manifests and
	// job records are small, so readers never delay or reorder their deletion.
	tailBytes = readAhead
	// maxRead limits one request, so that it finishes within its timeout.
	maxRead = 8 << 20
	// directBytes is the size from which a read goes straight into the caller's buffer, without read-ahead.
	directBytes = 256 << 10
)

// file is an open object.
type file struct {
	name string
	size int64
	tail []byte
	// fetch reads a range, under the context of Open.
	fetch  func(b []byte, at int64) error
	opened *openFiles
	close  sync.Once

	mu   sync.Mutex // guards what follows
	last window     // the result of the last fetch
}

// window is a part of a file.
type window struct {
	at    int64
	bytes []byte
}

func (w window) from(at int64) []byte {
	if at < w.at || at >= w.at+int64(len(w.bytes)) {
		return nil
	}
	return w.bytes[at-w.at:]
}

// Open reads a file; see checkpoint.Storage.
func (s *Storage) Open(ctx context.Context, name string) (checkpoint.File, error) {
	if err := checkpoint.CheckName(name); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	f, err := s.open(ctx, name)
	if err == nil && !s.opened.open(f) {
		err = checkpoint.ErrNotExist
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	return f, nil
}

func (s *Storage) open(ctx context.Context, name string) (*file, error) {
	f := &file{name: name, opened: &s.opened}
	tail := tailBytes
	if commitpath.Fence.In(ctx) { // a whole manifest can exceed the TCP window of an idle connection
		tail = commitpath.FenceBytes
	}
	var tag *string
	err := s.retry(ctx, func(ctx context.Context) error {
		got, err := s.client.GetObject(ctx, &sdk.GetObjectInput{
			Bucket: &s.bucket, Key: s.key(name), Range: aws.String("bytes=-" + strconv.Itoa(tail)),
		})
		if isEmpty(err) {
			f.size, f.tail = 0, nil
			return nil
		}
		if err != nil {
			return err
		}
		at := int64(0)
		if at, f.size, err = place(got); err == nil {
			f.tail = make([]byte, f.size-at)
			err = readBody(got.Body, f.tail)
		}
		tag = got.ETag
		return errors.Join(err, got.Body.Close())
	})
	if err != nil && fateOf(err) == missing {
		return nil, checkpoint.ErrNotExist
	}
	if err != nil {
		return nil, err
	}
	f.fetch = func(b []byte, at int64) error { return s.part(ctx, name, tag, b, at) }
	return f, nil
}

// isEmpty reports whether a range request failed because the object is empty.
func isEmpty(err error) bool {
	var api smithy.APIError
	return errors.As(err, &api) && api.ErrorCode() == "InvalidRange"
}

// place returns a response's offset in its object, and the object's size.
func place(got *sdk.GetObjectOutput) (at, size int64, err error) {
	length := aws.ToInt64(got.ContentLength)
	if got.ContentRange == nil { // the whole object, which is no longer than the range
		if length > tailBytes {
			return 0, 0, errors.New("the server does not support range requests")
		}
		return 0, length, nil
	}
	var last int64
	n, err := fmt.Sscanf(*got.ContentRange, "bytes %d-%d/%d", &at, &last, &size)
	if err != nil || n != 3 || at < 0 || last != size-1 || length != size-at || length > tailBytes {
		return 0, 0, fmt.Errorf("the server returned range %q and %d bytes", *got.ContentRange, length)
	}
	return at, size, nil
}

func readBody(body io.Reader, b []byte) error {
	if _, err := io.ReadFull(body, b); err != nil {
		return &lostError{fmt.Errorf("the response is truncated: %w", err), true}
	}
	return nil
}

// part reads a range of the opened object. It fails if the object has been replaced.
func (s *Storage) part(ctx context.Context, name string, tag *string, b []byte, at int64) (err error) {
	n := int64(len(b))
	err = s.retry(ctx, func(ctx context.Context) error {
		got, err := s.client.GetObject(ctx, &sdk.GetObjectInput{
			Bucket: &s.bucket, Key: s.key(name), IfMatch: tag, Range: aws.String(fmt.Sprintf("bytes=%d-%d", at, at+n-1)),
		})
		if err != nil {
			return err
		}
		want := fmt.Sprintf("bytes %d-%d/", at, at+n-1)
		if !strings.HasPrefix(aws.ToString(got.ContentRange), want) {
			return errors.Join(fmt.Errorf("the server returned range %q, want %s", aws.ToString(got.ContentRange), want), got.Body.Close())
		}
		err = readBody(got.Body, b)
		return errors.Join(err, got.Body.Close())
	})
	if err != nil && (fateOf(err) == missing || fateOf(err) == taken) {
		err = fmt.Errorf("%w: it was deleted while being read", checkpoint.ErrNotExist)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}

// Size returns the file's length.
func (f *file) Size() int64 { return f.size }

// ReadAt reads from memory if it can, and otherwise over the network.
func (f *file) ReadAt(b []byte, at int64) (int, error) {
	done, beforeTail := int64(0), min(int64(len(b)), f.size-int64(len(f.tail))-at)
	for at >= 0 && beforeTail-done >= directBytes {
		n := min(beforeTail-done, maxRead)
		if err := f.fetch(b[done:done+n], at+done); err != nil {
			return int(done), err
		}
		done += n
	}
	n, err := checkpoint.ReadPieces(b[done:], at+done, f.name, f.size, f.at)
	return int(done) + n, err
}

// at returns bytes from an offset. It may return fewer or more than want.
func (f *file) at(at, want int64) ([]byte, error) {
	begin := f.size - int64(len(f.tail))
	if part := (window{begin, f.tail}).from(at); part != nil {
		return part, nil
	}
	f.mu.Lock()
	last := f.last
	f.mu.Unlock()
	if part := last.from(at); part != nil {
		return part, nil
	}
	got := make([]byte, min(max(want, readAhead), begin-at))
	if err := f.fetch(got, at); err != nil {
		return nil, err
	}
	f.mu.Lock()
	f.last = window{at, got}
	f.mu.Unlock()
	return got, nil
}

// Close releases the file.
func (f *file) Close() error {
	f.close.Do(func() { f.opened.close(f) })
	return nil
}

// whole reports whether Open has read all that its caller needs.
func (f *file) whole() bool { return f.size <= tailBytes }

// openFiles tracks the files that this process is reading remotely, and defers their deletion.
type openFiles struct {
	mu      sync.Mutex // guards what follows
	readers map[string]int
	deleted map[string]bool // and not yet removed
}

// open counts a reader, unless the file is whole. It returns false if the file is deleted.
func (o *openFiles) open(f *file) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.deleted[f.name] {
		return false
	}
	if f.whole() {
		return true
	}
	if o.readers == nil {
		o.readers, o.deleted = map[string]int{}, map[string]bool{}
	}
	o.readers[f.name]++
	return true
}

func (o *openFiles) close(f *file) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if f.whole() {
		return
	}
	if o.readers[f.name]--; o.readers[f.name] == 0 {
		delete(o.readers, f.name)
	}
}

func (o *openFiles) isDeleted(name string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.deleted[name]
}

// deletable returns name, unless it is open, and the deferred deletions that have no readers.
func (o *openFiles) deletable(name string) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var names []string
	if o.readers[name] > 0 {
		o.deleted[name] = true
	} else {
		names = append(names, name)
	}
	for other := range o.deleted {
		if other != name && o.readers[other] == 0 {
			names = append(names, other)
		}
	}
	return names
}

func (o *openFiles) forget(name string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.deleted, name)
}
