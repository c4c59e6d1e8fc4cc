package kconn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
)

// MaxRequestBytes bounds one produce request, far below the broker's socket.request.max.bytes of 100 MiB.
const MaxRequestBytes = 16 << 20

// FetchWait is how long a broker holds a fetch that has no data. It responds as soon as data
// arrives, so a long wait adds no latency.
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

// Retry waits after failed attempt n and returns nil if err is retriable. Otherwise, or if ctx has
// ended, it returns an error.
func Retry(ctx context.Context, n int, err error) error {
	if ctx.Err() != nil || !Retriable(err) {
		return err
	}
	return Pause(ctx, n)
}

// Retriable reports whether the same request may succeed later: the error code is retriable, or
// there was no response.
func Retriable(err error) bool {
	if IsAuth(err) || errors.Is(err, kgo.ErrClientClosed) || errors.Is(err, router.ErrOtherCluster) {
		return false
	}
	var said *kerr.Error
	if errors.As(err, &said) {
		// InvalidTimestamp is retriable because of recordbatch.Builder.HandleResponse.
		return said.Retriable || said == kerr.ConcurrentTransactions || said == kerr.InvalidTimestamp
	}
	return true
}

// Backoff is the wait before retry n, from 1.
func Backoff(n int) time.Duration { return backoff.Delay(FirstBackoff, MaxBackoff, n) }

// Pause waits before retry n, or ends with ctx.
func Pause(ctx context.Context, n int) error {
	backoff.Sleep(ctx, Backoff(n))
	return ctx.Err()
}

// IsAuth reports whether err is an authentication or authorization failure.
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

// AuthError wraps such a failure in router.ErrAuth, unless it is a refused record.
func AuthError(err error) error {
	if !IsAuth(err) || errors.Is(err, router.ErrAuth) || errors.Is(err, router.ErrRefused) {
		return err
	}
	return fmt.Errorf("%w: %w", router.ErrAuth, err)
}
