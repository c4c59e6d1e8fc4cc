package checkpoint

import (
	"context"
	"io"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
)

// leastWork is the minimum work between a compaction's sleeps. It is less than one block write, so
// that a sleep follows each, but enough to amortize the timer.
const leastWork = 250 * time.Microsecond

// longestWrite is how much of one write counts as work. A longer one waits for an upload or a stalled
// disk, and resting in proportion would make compaction fall behind when the storage is slow.
const longestWrite = 5 * time.Millisecond

// pacer throttles a compaction, by sleeping share times as long as it worked since the last sleep.
type pacer struct {
	share time.Duration
	since time.Time
}

// exclude does not count a wait as work.
func (p *pacer) exclude(wait time.Duration) { p.since = p.since.Add(max(wait, 0)) }

func (p *pacer) pace(ctx context.Context) error {
	worked := time.Since(p.since)
	if worked < leastWork {
		return nil
	}
	err := rest(ctx, p.share*worked)
	p.since = time.Now()
	return err
}

// over paces after each write to out, so that a large key group reaches the disk gradually. An
// epoch's sync waits for all earlier writes to the disk.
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

func rest(ctx context.Context, d time.Duration) error {
	if d == 0 {
		return ctx.Err()
	}
	backoff.Sleep(ctx, d)
	return ctx.Err()
}
