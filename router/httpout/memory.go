package httpout

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
)

const (
	// smallBody is the part of a response that is read without a reservation.
	smallBody = 32 << 10
	// bodyCopies times its size is what reading a response takes.
	bodyCopies = 2
	// bodiesPart of the process's memory is for the large responses of one namespace.
	bodiesPart = 8
	// reserveRetry is how often a response that lacks memory asks again.
	reserveRetry = 50 * time.Millisecond
)

// admitBody reads a response, and waits for memory if it is large. The wait does not count against
// the timeout. The memory stays reserved until ctx ends, because a paused task takes no results.
func (c *Client) admitBody(ctx context.Context, d *deadline, r *router.ServiceRequest, response *http.Response) ([]byte, error) {
	limit := r.MaxResponse()
	if c.Memory == nil || limit <= smallBody {
		return readBody(response.Body, limit)
	}
	head, err := readBody(io.LimitReader(response.Body, smallBody), limit)
	if err != nil || len(head) < smallBody {
		return head, err
	}
	size := limit
	if response.ContentLength >= 0 && !response.Uncompressed {
		size = min(size, response.ContentLength)
	}
	resume := d.suspend()
	allocated, err := c.reserve(ctx, r.Namespace, size)
	if err != nil {
		return nil, err
	}
	defer allocated()
	resume()
	return readBody(io.MultiReader(bytes.NewReader(head), response.Body), limit)
}

// reserve waits for the memory to read size bytes. The caller must call allocated after reading. The
// reservation then ends with ctx.
func (c *Client) reserve(ctx context.Context, namespace string, size int64) (allocated func(), _ error) {
	room, need := c.bodyRoom(namespace), min(bodyCopies*size, c.Memory.Limit()/bodiesPart)
	if err := room.Acquire(ctx, need); err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { room.Release(need) })
	reserved, err := c.Memory.TryReserveFor(namespace, need)
	for ; err != nil; reserved, err = c.Memory.TryReserveFor(namespace, need) {
		if !backoff.Sleep(ctx, reserveRetry) {
			return nil, ctx.Err()
		}
	}
	return func() {
		reserved.Allocated()
		context.AfterFunc(ctx, reserved.Release)
	}, nil
}

// receiveWindow returns the bytes of an unread HTTP/2 response that the transport may buffer. Go's
// default of 4 MiB would let 128 of them fill 512 MiB.
func (c *Client) receiveWindow() int { return int(min(max(c.Memory.Limit()/4096, 64<<10), 4<<20)) }

func (c *Client) bodyRoom(namespace string) *semaphore.Weighted {
	room, _ := c.bodies.LoadOrStore(namespace, semaphore.NewWeighted(c.Memory.Limit()/bodiesPart))
	return room.(*semaphore.Weighted)
}
