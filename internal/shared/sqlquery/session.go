package sqlquery

import (
	"context"
	"fmt"
	"io"
	"sync"

	"golang.org/x/sync/semaphore"
)

// chunksAhead is how far a scan may run ahead of the engine. It is enough to keep the engine busy
// while the scan prepares its next key group (scenario sql of tools/internal/bench).
const chunksAhead = 128

// session serves the scans of one engine. Each scan has a goroutine.
type session struct {
	to      io.Writer
	from    io.Reader
	tables  []Table
	scans   map[int]*scan
	running sync.WaitGroup
	fail    context.CancelCauseFunc // kills the engine
}

type scan struct {
	full, free chan []byte
	room       *semaphore.Weighted
	cancel     context.CancelFunc
}

// weight returns how many ordinary chunks a chunk counts as. One row can have many megabytes.
func weight(chunk []byte) int64 { return int64(min(max(1, len(chunk)/chunkBytes), chunksAhead)) }

func (s *session) serve(ctx context.Context, start *Start) (*Result, error) {
	err := Send(s.to, start)
	for err == nil {
		var m Message
		switch err = Receive(s.from, &m); {
		case err != nil:
		case m.Error != nil:
			return nil, m.Error
		case m.Result != nil:
			m.Result.Rows, err = ReadFrame(s.from, allocate)
			return m.Result, err
		case m.Fetch != nil:
			err = s.fetch(ctx, m.Fetch)
		default:
			s.end(m.Cancel)
		}
	}
	return nil, err
}

func (s *session) fetch(ctx context.Context, f *Fetch) error {
	if s.scans[f.Scan] == nil {
		if f.Table < 0 || f.Table >= len(s.tables) || len(f.Used) != len(s.tables[f.Table].Columns) {
			return fmt.Errorf("invalid scan of table %d", f.Table)
		}
		s.scans[f.Scan] = s.begin(ctx, f)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case chunk := <-s.scans[f.Scan].full:
		_ = WriteFrame(s.to, chunk) // if the engine has exited, its last message says why
		s.scans[f.Scan].room.Release(weight(chunk))
		if chunk[len(chunk)-1] == LastChunk {
			s.end(f.Scan)
		} else if weight(chunk) == 1 {
			s.scans[f.Scan].free <- chunk[:0]
		}
		return nil
	}
}

func (s *session) begin(ctx context.Context, f *Fetch) *scan {
	ctx, cancel := context.WithCancel(ctx)
	// free has room for every chunk, including the one being filled and the one being written.
	c := &scan{full: make(chan []byte, chunksAhead), free: make(chan []byte, chunksAhead+2), cancel: cancel}
	c.room = semaphore.NewWeighted(chunksAhead)
	s.running.Go(func() {
		table, rows := &s.tables[f.Table], &Rows{ctx: ctx, used: f.Used, full: c.full, free: c.free, room: c.room}
		err := table.Scan(ctx, f.Key, rows)
		if err == nil {
			err = rows.flush(LastChunk)
		}
		if err != nil && ctx.Err() == nil {
			s.fail(fmt.Errorf("read table %s: %w", table.Name, err))
		}
	})
	return c
}

func (s *session) end(id int) {
	if c := s.scans[id]; c != nil {
		c.cancel()
		delete(s.scans, id)
	}
}
