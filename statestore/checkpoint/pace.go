package checkpoint

import (
	"context"
	"io"
	"time"
)

// leastWork is how long a fold works before it rests: less than it takes to write a block of a file, so that it rests behind each, and
// enough for the timer to cost little.
const leastWork = 250 * time.Microsecond

// longestWrite is how much of one write counts as work. A longer one waits for an upload or a stalled
// disk, and resting in proportion would make compaction fall behind when the storage is slow.
const longestWrite = 5 * time.Millisecond

// pacer keeps a fold in the background: it rests for share times as long as it has worked since its last rest.
type pacer struct {
	share time.Duration
	since time.Time
}

// exclude does not count a wait as work.
func (p *pacer) exclude(wait time.Duration) { p.since = p.since.Add(max(wait, 0)) }

// pace rests, if enough work was done.
func (p *pacer) pace(ctx context.Context) error {
	worked := time.Since(p.since)
	if worked < leastWork {
		return nil
	}
	err := rest(ctx, p.share*worked)
	p.since = time.Now()
	return err
}

// over paces behind each write to out. So a key group of many megabytes goes to a disk piece by piece: the sync of an epoch waits for all
// that the disk was given before it.
func (p *pacer) over(ctx context.Context, out io.Writer) io.Writer {
	return writerFunc(func(b []byte) (int, error) {
		started := time.Now()
		n, err := out.Write(b)
		p.exclude(time.Since(started) - longestWrite)
		if err != nil {
			return n, err
		}
		return n, p.pace(ctx)
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// rest pauses, unless ctx is done first.
func rest(ctx context.Context, d time.Duration) error {
	if d == 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
