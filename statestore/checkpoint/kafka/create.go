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
	// inlineBytes is up to what a file is one record, which every process reads: most manifests, with the changes that they repeat.
	inlineBytes = 2 * checkpoint.InlineBytes
	// partBytes fits with its key into the largest batch that Kafka takes by default, 1,048,588 bytes.
	partBytes = 960 << 10
	// maxParts is how many a record has room to name: a file has at most 196 GB.
	maxParts = 200_000
	// firstReserve is for how many parts a writer says that they may be there; it is four times as many whenever they are used up.
	firstReserve = 16
	// sweepTime bounds what a failed write does to remove its parts; others do after abandoned.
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

// Write takes bytes.
func (w writer) Write(b []byte) (int, error) { return w(b) }

// upload is the write of one file.
type upload struct {
	*Storage
	record           // as it will be
	own     *outcome // guarded by Storage.mu
	begun   record   // what is said of parts before there is a file; none are reserved as long as it is small
	buffer  []byte   // what is in no part yet
	offsets []*int64 // of parts; each is set by the goroutine that sends it
	sends   *errgroup.Group
}

// run has the content written, and makes the file of it.
func (u *upload) run(ctx context.Context, write func(io.Writer) error) error {
	sends, sending := errgroup.WithContext(ctx)
	sends.SetLimit(1) // parts stand in their order, so that they are read in a row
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

// write collects bytes, and sends a part when it is full and more comes.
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

// sendPart sends the buffer beside what the caller writes next.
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

// reserve says that parts may be there, before they are: whoever finds that nothing comes of them removes them.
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

// takeable says that a name is free, or ErrExists: before a record is written that only makes litter.
func (u *upload) takeable(ctx context.Context) error {
	u.mu.Lock()
	there := u.index.file(u.name) != nil
	u.mu.Unlock()
	if !there { // as far as is known, which the record finds out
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

// abandon removes the parts of a file that will not be.
func (u *upload) abandon(ctx context.Context) {
	if u.begun.reserved == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sweepTime)
	defer cancel()
	u.begun.reserved = len(u.offsets)
	w := newWaste(time.Now())
	w.throw(&entry{record: u.begun})
	_ = u.dispose(ctx, w) // who cannot do so leaves it to others
}

// commit writes the record that makes the file, if there is none, and reads whether it did.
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

// search looks for the file of a writer that was late, or whose clock was set forward. What its record met may be gone; but a file that is
// there has won. Of one that is not, it stays unclear whether it was.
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
