package kafkaio

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requester is a client or one of its brokers.
type requester interface {
	Request(context.Context, kmsg.Request) (kmsg.Response, error)
}

// request sends one request, with the client library's retries, within requestTimeout.
func request[R kmsg.Response](ctx context.Context, to requester, req kmsg.Request) (R, error) {
	timeout := requestTimeout
	if b, ok := to.(throttledBroker); ok {
		timeout += b.extra
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resp, err := to.Request(ctx, req)
	if err != nil {
		var none R
		return none, err
	}
	return resp.(R), nil
}

// retry waits before try n+1 when err heals by itself: an outage is waited for until ctx ends. Otherwise it returns err.
func retry(ctx context.Context, n int, err error) error {
	if ctx.Err() != nil || !heals(err) {
		return err
	}
	return pause(ctx, n)
}

// heals says whether the same request may succeed later: the cluster says so, or no answer came at all.
func heals(err error) bool {
	if isAuth(err) || errors.Is(err, kgo.ErrClientClosed) {
		return false
	}
	var said *kerr.Error
	if errors.As(err, &said) {
		return said.Retriable || said == kerr.ConcurrentTransactions || said == kerr.InvalidTimestamp // see batch.answer
	}
	return true
}
