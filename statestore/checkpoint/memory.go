package checkpoint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// MemoryStorage is an in-memory Storage with fault injection, for tests and simulation. The zero
// value is ready to use and never fails.
type MemoryStorage struct {
	// Fail is called on the caller's goroutine before each step of an operation, and aborts it by
	// returning an error. Set it before use. The steps are "open", "list" (name is the prefix),
	// "delete", "directory" (Sync), and those of Create:
	//
	//	"create"  nothing has happened
	//	"write"   partly written, and not visible
	//	"sync"    the file is visible, but the next Crash loses it
	//	"ack"     the file is durable, and only the response is lost
	Fail func(step, name string) error
	// Capacity is the size in bytes beyond which Create fails with ENOSPC. 0 means no limit.
	Capacity int64

	mu    sync.Mutex // guards files and bytes
	files map[string]memoryFile
	bytes int64
}

type memoryFile struct {
	content []byte
	durable bool
}

func (s *MemoryStorage) fail(ctx context.Context, step, name string) error {
	err := ctx.Err()
	if err == nil && s.Fail != nil {
		err = s.Fail(step, name)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", step, name, err)
	}
	return nil
}

// Create writes a file; see Storage.
func (s *MemoryStorage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if err := s.fail(ctx, "create", name); err != nil {
		return err
	}
	var content bytes.Buffer
	if err := write(&content); err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	if err := s.fail(ctx, "write", name); err != nil {
		return err
	}
	if err := s.add(name, content.Bytes()); err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	if err := s.fail(ctx, "sync", name); err != nil {
		return err
	}
	s.mu.Lock()
	if f, ok := s.files[name]; ok {
		f.durable = true
		s.files[name] = f
	}
	s.mu.Unlock()
	return s.fail(ctx, "ack", name)
}

func (s *MemoryStorage) add(name string, content []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, taken := s.files[name]; taken {
		return ErrExists
	}
	if s.Capacity > 0 && s.bytes+int64(len(content)) > s.Capacity {
		return syscall.ENOSPC
	}
	if s.files == nil {
		s.files = map[string]memoryFile{}
	}
	s.files[name] = memoryFile{content: content}
	s.bytes += int64(len(content))
	return nil
}

// Open reads a file; see Storage.
func (s *MemoryStorage) Open(ctx context.Context, name string) (File, error) {
	if err := s.fail(ctx, "open", name); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f, ok := s.files[name]
	if !ok {
		return nil, fmt.Errorf("open %s: %w", name, ErrNotExist)
	}
	return openMemoryFile{bytes.NewReader(f.content)}, nil
}

type openMemoryFile struct{ *bytes.Reader }

func (openMemoryFile) Close() error { return nil }

// List returns names; see Storage.
func (s *MemoryStorage) List(ctx context.Context, prefix string) ([]string, error) {
	if err := s.fail(ctx, "list", prefix); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var names []string
	for name := range s.files {
		if strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// Delete removes a file; see Storage.
func (s *MemoryStorage) Delete(ctx context.Context, name string) error {
	if err := s.fail(ctx, "delete", name); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(name)
	return nil
}

func (s *MemoryStorage) remove(name string) {
	s.bytes -= int64(len(s.files[name].content))
	delete(s.files, name)
}

// Crash simulates a power loss by removing every file that is not yet durable.
func (s *MemoryStorage) Crash() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, f := range s.files {
		if !f.durable {
			s.remove(name)
		}
	}
}

// Tear cuts a file to its first size bytes, as a broken disk does.
func (s *MemoryStorage) Tear(name string, size int) {
	s.change(name, func(content []byte) []byte { return content[:size] })
}

// Flip inverts one bit of a file, counted from the lowest bit of its first byte.
func (s *MemoryStorage) Flip(name string, bit int) {
	s.change(name, func(content []byte) []byte {
		content[bit/8] ^= 1 << (bit % 8)
		return content
	})
}

// change replaces a file's content with the result of f, which gets a copy.
func (s *MemoryStorage) change(name string, f func([]byte) []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	file, ok := s.files[name]
	if !ok {
		panic("checkpoint: no file " + name + " to damage")
	}
	s.bytes -= int64(len(file.content))
	file.content = f(bytes.Clone(file.content))
	s.bytes += int64(len(file.content))
	s.files[name] = file
}

// Sync makes the files of a directory durable; see Storage.
func (s *MemoryStorage) Sync(ctx context.Context, directory string) error {
	if err := errors.Join(CheckName(directory), s.fail(ctx, "directory", directory)); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, f := range s.files {
		if !f.durable && path.Dir(name) == directory {
			s.files[name] = memoryFile{f.content, true}
		}
	}
	return nil
}

// Refresh has nothing to do; see Storage.
func (s *MemoryStorage) Refresh(ctx context.Context, directory string) error {
	return errors.Join(CheckName(directory), ctx.Err())
}
