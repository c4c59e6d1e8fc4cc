package network

import (
	"bytes"
	"context"
	"io"
	"sync"
	"time"
)

const (
	// pieceBytes is how much of a stream is read at once.
	pieceBytes = 16 << 10
	// heldPieces is how many of them may be on their way: 4 MB, as the window of a connection. Then who sends has to wait.
	heldPieces = 256
)

// Stream is one end of a connection, each way of which ends by itself, as with TCP.
type Stream interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// piece is a part of a stream on its way.
type piece struct {
	until time.Time
	data  []byte // nil is the end of the stream
}

// Relay joins a caller at d.From with what dial reaches at d.To, until both have ended or ctx has, and closes them. What comes at either end
// is what was sent, or its beginning: a cut holds back bytes, the end of a stream, and the call itself, as TCP does with what it has to
// send again. The error is that of dial.
func (f *Faults) Relay(ctx context.Context, d Direction, caller Stream, dial func() (Stream, error)) error {
	var pumps sync.WaitGroup
	defer pumps.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer caller.Close() // what could be delivered has been
	back := Direction{From: d.To, To: d.From}
	if !f.awaitWhole(ctx, d) || !f.awaitWhole(ctx, back) { // a handshake goes both ways
		return nil
	}
	called, err := dial()
	if err != nil {
		return err
	}
	defer called.Close() // likewise
	ended := make(chan struct{}, 2)
	carry := func(d Direction, from, to Stream) {
		pieces := make(chan piece, heldPieces)
		pumps.Go(func() { f.collect(ctx, d, from, pieces) })
		pumps.Go(func() { f.handOn(ctx, d, pieces, to); ended <- struct{}{} })
	}
	carry(d, caller, called)
	carry(back, called, caller)
	for range cap(ended) {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
	return nil
}

// collect reads a stream to its end, which a reset is too. It does not wait for what is slowed, so that delays do not add up.
func (f *Faults) collect(ctx context.Context, d Direction, from Stream, pieces chan<- piece) {
	put := func(data []byte) {
		fault, _ := f.of(d)
		select {
		case pieces <- piece{time.Now().Add(fault.Delay), data}:
		case <-ctx.Done():
		}
	}
	for buffer := make([]byte, pieceBytes); ctx.Err() == nil; {
		size, err := from.Read(buffer)
		if size > 0 {
			put(bytes.Clone(buffer[:size]))
		}
		if err != nil {
			put(nil)
			return
		}
	}
}

// handOn writes pieces when they are due and their way is whole. That the receiver is gone is news for the other direction to bring.
func (f *Faults) handOn(ctx context.Context, d Direction, pieces <-chan piece, to Stream) {
	for {
		var p piece
		select {
		case p = <-pieces:
		case <-ctx.Done():
			return
		}
		if !wait(ctx, time.Until(p.until)) || !f.awaitWhole(ctx, d) {
			return
		}
		if p.data == nil {
			_ = to.CloseWrite() // it fails when nobody is left to be told
			return
		}
		if _, err := to.Write(p.data); err != nil {
			return
		}
	}
}

// awaitWhole waits while a direction is cut; false when ctx ends first.
func (f *Faults) awaitWhole(ctx context.Context, d Direction) bool {
	for {
		fault, changed := f.meet(d)
		if !fault.Cut {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// wait lets a time pass; false when ctx ends first.
func wait(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return true
	}
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
