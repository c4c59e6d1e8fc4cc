package checkpoint

import (
	"context"
	"io"
	"time"
)

// leastWork is how long a fold works before it rests: less than it takes to write a block of a file, so that it rests behind each, and
// enough for the timer to cost little.
const leastWork = 250 * time.Microsecond

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// paced keeps who writes to out in the background: behind a write it rests for share times as long as it has worked since its last rest,
// on whatever. So a key group of many megabytes goes to a disk piece by piece: the sync of an epoch waits for all that the disk was given
// before it (scenario updates).
func paced(ctx context.Context, out io.Writer, share time.Duration) io.Writer {
	since := time.Now()
	return writerFunc(func(p []byte) (int, error) {
		n, err := out.Write(p)
		worked := time.Since(since)
		if err != nil || worked < leastWork {
			return n, err
		}
		err = rest(ctx, share*worked)
		since = time.Now()
		return n, err
	})
}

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
