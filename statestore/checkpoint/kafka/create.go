package kafka

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// inlineBytes fits most manifests. Smaller files are one record, which all processes read.
	inlineBytes = 2 * checkpoint.InlineBytes
	// partBytes and a key fit in Kafka's default maximum batch of 1,048,588 bytes.
	partBytes = 960 << 10
	// maxParts is how many part offsets fit in a record. It limits a file to 196 GB.
	maxParts = 200_000
	// firstReserve is how many parts a writer announces at first. It quadruples when exhausted.
	firstReserve = 16
	// sweepTime limits the cleanup of a failed write. Other processes finish it; see abandoned.
	sweepTime = 5 * time.Second
)

var (
	errUnseen  = errors.New("the outcome of the write is unknown: its record was not found")
	errGivenUp = errors.New("another process aborted the write after an hour without progress")
)

// Create writes a file; see checkpoint.Storage.
func (s *Storage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := checkpoint.CheckName(name); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	u := &upload{Storage: s, record: record{kind: small, name: name, token: rand.Text()}, own: new(outcome)}
	s.mu.Lock()
	s.index.writes[u.token] = u.own
	s.mu.Unlock()
	err := u.run(ctx, write)
	s.mu.Lock()
	delete(s.index.writes, u.token)
	s.mu.Unlock()
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	return nil
}

type writer func([]byte) (int, error)

// Write implements io.Writer.
func (w writer) Write(b []byte) (int, error) { return w(b) }

// upload is the write of one file.
type upload struct {
	*Storage
	record           // the file record to commit
	own     *outcome // guarded by Storage.mu
	begun   record   // announces the parts; reserves none while the file is small
	buffer  []byte   // bytes not yet sent
	offsets []*int64 // of parts; each is set by the goroutine that sends it
	sends   *errgroup.Group
}

func (u *upload) run(ctx context.Context, write func(io.Writer) error) error {
	sends, sending := errgroup.WithContext(ctx)
	sends.SetLimit(1) // keeps parts in order, for sequential reads
	u.sends = sends
	err := write(writer(func(b []byte) (int, error) { return u.write(sending, b) }))
	if err == nil && (len(u.buffer) > inlineBytes || u.kind == large) {
		err = u.sendPart(sending)
	}
	if err = errors.Join(err, sends.Wait(), ctx.Err()); err == nil {
		err = u.takeable(ctx)
	}
	if err != nil {
		u.abandon(ctx)
		return err
	}
	return u.commit(ctx)
}

// write buffers b. It sends a full part only when more bytes follow.
func (u *upload) write(ctx context.Context, b []byte) (int, error) {
	taken := 0
	for taken < len(b) {
		if len(u.buffer) == partBytes {
			if err := u.sendPart(ctx); err != nil {
				return taken, err
			}
		}
		n := min(len(b)-taken, partBytes-len(u.buffer))
		u.buffer = append(u.buffer, b[taken:taken+n]...)
		taken += n
	}
	return taken, nil
}

// sendPart sends the buffer in the background.
func (u *upload) sendPart(ctx context.Context) error {
	number := len(u.offsets)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if number == maxParts {
		return fmt.Errorf("the file exceeds the limit of %d bytes for Kafka storage", int64(maxParts)*partBytes)
	}
	if number >= u.begun.reserved || time.Since(u.begun.since) > renewal {
		if err := u.reserve(ctx); err != nil {
			return err
		}
	}
	body, offset := u.buffer, new(int64)
	u.buffer, u.offsets, u.size = make([]byte, 0, partBytes), append(u.offsets, offset), u.size+int64(len(body))
	u.sends.Go(func() (err error) {
		ctx, cancel := storagewatch.WithTimeout(ctx, patience)
		defer cancel()
		if *offset, err = u.topic.Append(ctx, u.partition, [2][]byte{partKey(u.token, number), body}); err != nil {
			return fmt.Errorf("part %d: %w", number, err)
		}
		return nil
	})
	return nil
}

// reserve announces parts before they are sent, so that others can remove them if the writer dies.
func (u *upload) reserve(ctx context.Context) error {
	if u.begun.reserved == 0 {
		u.partition = 1 + mathrand.IntN(u.topic.Partitions()-1)
		u.begun = record{kind: begun, name: u.name, token: u.token, partition: u.partition}
		u.kind = large
	}
	if len(u.offsets) >= u.begun.reserved {
		u.begun.reserved = min(max(firstReserve, 4*u.begun.reserved), maxParts)
	}
	u.begun.since = time.Now()
	ctx, cancel := storagewatch.WithTimeout(ctx, patience)
	defer cancel()
	_, err := u.change(ctx, u.begun.pair())
	return err
}

// takeable returns ErrExists if the name is known to be taken, which avoids a useless record.
func (u *upload) takeable(ctx context.Context) error {
	u.mu.Lock()
	there := u.index.file(u.name) != nil
	u.mu.Unlock()
	if !there { // the index may be stale, but commit decides
		return nil
	}
	ctx, cancel := storagewatch.WithTimeout(ctx, patience)
	defer cancel()
	if err := u.refresh(ctx, func(x *index) { there = x.file(u.name) != nil }); err != nil {
		return err
	}
	if there {
		return checkpoint.ErrExists
	}
	return nil
}

// abandon removes the parts of a failed write.
func (u *upload) abandon(ctx context.Context) {
	if u.begun.reserved == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sweepTime)
	defer cancel()
	u.begun.reserved = len(u.offsets)
	w := newWaste(time.Now())
	w.throw(&entry{record: u.begun})
	_ = u.dispose(ctx, w) // on failure, another process cleans up
}

// commit appends the file record, and reads up to it to learn whether it won the name.
func (u *upload) commit(ctx context.Context) error {
	ctx, cancel := storagewatch.WithTimeout(ctx, patience)
	defer cancel()
	began := time.Now()
	var changes [][2][]byte
	if u.kind == large {
		for _, offset := range u.offsets {
			u.parts = append(u.parts, *offset)
		}
		changes = append(changes, u.pair(), removal(u.begun.key()))
	} else {
		u.content = u.buffer
		changes = append(changes, u.pair())
	}
	offset, err := u.change(ctx, changes...)
	if err == nil {
		err = u.readTo(ctx, offset+int64(len(changes)), began, func(*index) {})
	}
	if errors.Is(err, errLate) {
		return u.search(ctx)
	}
	if err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch *u.own {
	case won:
		return nil
	case lost:
		return checkpoint.ErrExists
	case refused:
		return errGivenUp
	}
	return errUnseen
}

// search resolves a write after a pause or a clock jump, when competing records may be gone. If the
// file exists with this token, the write won. Otherwise its outcome is unknown.
func (u *upload) search(ctx context.Context) error {
	there := false
	err := u.refresh(ctx, func(x *index) {
		file := x.file(u.name)
		there = file != nil && file.token == u.token
	})
	if err == nil && !there {
		err = errLate
	}
	return err
}
