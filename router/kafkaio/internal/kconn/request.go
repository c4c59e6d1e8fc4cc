package kconn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
)

// MaxRequestBytes bounds one produce request, far below the broker's socket.request.max.bytes of 100 MiB.
const MaxRequestBytes = 16 << 20

// FetchWait is how long a broker holds a fetch for which it has nothing. It answers as soon as one byte is there, so
// a long wait costs no latency and makes idle partitions free; a change of partitions cuts it short.
const FetchWait = 5 * time.Second

// Requester is a client or one of its brokers.
type Requester interface {
	Request(context.Context, kmsg.Request) (kmsg.Response, error)
}

// Request sends one request, with the client library's retries, within RequestTimeout.
func Request[R kmsg.Response](ctx context.Context, to Requester, req kmsg.Request) (R, error) {
	timeout := RequestTimeout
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

// Retry waits before try n+1 when err heals by itself: an outage is waited for until ctx ends. Otherwise it returns err.
func Retry(ctx context.Context, n int, err error) error {
	if ctx.Err() != nil || !Retriable(err) {
		return err
	}
	return Pause(ctx, n)
}

// Retriable says whether the same request may succeed later: the cluster says so, or no answer came at all.
func Retriable(err error) bool {
	if IsAuth(err) || errors.Is(err, kgo.ErrClientClosed) {
		return false
	}
	var said *kerr.Error
	if errors.As(err, &said) {
		return said.Retriable || said == kerr.ConcurrentTransactions || said == kerr.InvalidTimestamp // see batch.answer
	}
	return true
}

// Backoff is the wait before retry n, from 1.
func Backoff(n int) time.Duration {
	if n > 10 {
		return MaxBackoff
	}
	return min(FirstBackoff<<max(n-1, 0), MaxBackoff)
}

// Pause waits before retry n, or ends with ctx.
func Pause(ctx context.Context, n int) error { return Sleep(ctx, Backoff(n)) }

func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// IsAuth says whether err means that this identity may not do what it asked for.
func IsAuth(err error) bool {
	for _, e := range []error{
		router.ErrAuth, kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState,
		kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed, kerr.GroupAuthorizationFailed,
		kerr.TopicAuthorizationFailed,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// AuthError makes a refused identity a router.ErrAuth, once. Other errors, and a refused record, stay what they are.
func AuthError(err error) error {
	if !IsAuth(err) || errors.Is(err, router.ErrAuth) || errors.Is(err, router.ErrRefused) {
		return err
	}
	return fmt.Errorf("%w: %w", router.ErrAuth, err)
}
