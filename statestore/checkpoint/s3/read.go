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
	// readAhead is what is read at least: sections of key groups stand behind one another, and a request costs what
	// a megabyte does.
	readAhead = 1 << 20
	// tailBytes of a file come with its opening: a large one is read from its footer, and a small one is whole then. Manifests and the
	// records of jobs are small: what is deleted of them is to be gone, and in the order of its deletion, whoever reads it.
	tailBytes = readAhead
	// maxRead is what one request reads at most, so that it ends within its time.
	maxRead = 8 << 20
	// directBytes is the size from which a read goes straight into the caller's buffer, without read-ahead.
	directBytes = 256 << 10
)

// file is an open object.
type file struct {
	name string
	size int64
	tail []byte
	// fetch reads a part; it ends with the context of Open.
	fetch  func(b []byte, at int64) error
	opened *openFiles
	close  sync.Once

	mu   sync.Mutex // guards what follows
	last window     // what was read last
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

// isEmpty says that there is no last byte.
func isEmpty(err error) bool {
	var api smithy.APIError
	return errors.As(err, &api) && api.ErrorCode() == "InvalidRange"
}

// place says where an answer begins in its object, and how long that is.
func place(got *sdk.GetObjectOutput) (at, size int64, err error) {
	length := aws.ToInt64(got.ContentLength)
	if got.ContentRange == nil { // all of it, as it is no longer than what was asked for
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

// readBody fills b.
func readBody(body io.Reader, b []byte) error {
	if _, err := io.ReadFull(body, b); err != nil {
		return &lostError{fmt.Errorf("the response is truncated: %w", err), true}
	}
	return nil
}

// part reads a part of the object that was opened, and of no other that came in its place.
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

// Size is the file's.
func (f *file) Size() int64 { return f.size }

// ReadAt reads from memory what is there, and the rest over the network.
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

// at is what the file has at a place, as much as is at hand: want bytes, fewer or more.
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

// Close ends reading.
func (f *file) Close() error {
	f.close.Do(func() { f.opened.close(f) })
	return nil
}

// whole says that Open has read all that its caller needs.
func (f *file) whole() bool { return f.size <= tailBytes }

// openFiles are those that this process reads over the network, and those that it has deleted meanwhile.
type openFiles struct {
	mu      sync.Mutex // guards what follows
	readers map[string]int
	deleted map[string]bool // and not yet removed
}

// open counts a reader of a file that is not whole; false when the file is deleted.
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

// deletable are the files that can be removed: name unless it is open, and what was open when it was deleted.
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
