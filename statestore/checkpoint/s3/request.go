package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/storagewatch"
)

const (
	// attemptTimeout limits one request. Sending a part takes 22 s at 3 Mbit/s.
	attemptTimeout = 30 * time.Second
	// patience limits an operation with its retries. S3 returns SlowDown for some seconds while it
	// scales to a new load. A timeout loses only the current checkpoint.
	patience = 60 * time.Second
	// firstBackoff is about one request's duration. maxBackoff relieves a throttling server.
	firstBackoff = 50 * time.Millisecond
	maxBackoff   = 2 * time.Second
)

// fate is the effect of a failed request.
type fate int

const (
	refused  fate = iota // none, and a retry would fail too
	rejected             // probably none, and a retry may succeed
	unclear              // it may have taken effect, or may still do so
	taken                // none, because the object exists
	missing              // none, because the object or upload does not exist
)

// fateOf classifies an error. A proxy may respond with any status while the server is still working,
// so a file that must not arrive twice needs commitpath.Distinct.
func fateOf(err error) fate {
	var lost *lostError
	var undecoded *smithy.DeserializationError
	var answer *smithyhttp.ResponseError
	switch {
	case errors.As(err, &lost):
		if lost.sent {
			return unclear
		}
		return rejected
	case errors.As(err, &undecoded):
		return unclear // the response was truncated
	case !errors.As(err, &answer):
		return refused // never sent, for example for lack of credentials
	}
	code := ""
	if api := smithy.APIError(nil); errors.As(err, &api) {
		code = api.ErrorCode()
	}
	switch status := answer.HTTPStatusCode(); {
	case status == http.StatusPreconditionFailed:
		return taken
	case status == http.StatusNotFound && (code == "NoSuchKey" || code == "NoSuchUpload" || isHead(err)):
		return missing
	case status == http.StatusNotFound && code != "NoSuchBucket":
		return rejected // by a proxy that has no route to the server
	case status == http.StatusServiceUnavailable, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		return rejected
	case strings.HasSuffix(code, "ThrottlingException"): // a 400 from KMS, with or without the prefix "KMS."
		return rejected
	// Amazon's 409 means that a deletion interfered with a conditional write, and asks for a retry.
	case code == "ConditionalRequestConflict", code == "OperationAborted", code == "RequestTimeout", code == "InternalError":
		return rejected
	case status == http.StatusNotImplemented, status == http.StatusInsufficientStorage:
		return refused
	case status >= http.StatusInternalServerError:
		return unclear
	}
	return refused
}

// isConflict reports whether another request for the object interfered with a conditional write.
func isConflict(err error) bool {
	api, ok := errors.AsType[smithy.APIError](err)
	return ok && api.ErrorCode() == "ConditionalRequestConflict"
}

// isHead reports whether err came from a HEAD request, whose response has no error code. Callers
// therefore never take its 404 as proof that an object does not exist.
func isHead(err error) bool {
	var operation *smithy.OperationError
	return errors.As(err, &operation) && operation.Operation() == "HeadObject"
}

// attempt sends a request once. After a timeout, the SDK does not report whether it was sent.
func (s *Storage) attempt(ctx context.Context, within time.Duration, send func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	err := s.renewal.send(ctx, send)
	if err != nil && ctx.Err() != nil {
		return &lostError{err, true}
	}
	return err
}

// retry repeats an idempotent request while it fails temporarily.
func (s *Storage) retry(ctx context.Context, send func(context.Context) error) (err error) {
	operation := storagewatch.Begin(ctx, 0)
	defer func(ctx context.Context) { operation.End(ctx, temporary(err)) }(ctx)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for n := 1; ; n++ {
		err := s.attempt(ctx, s.timeout, send)
		if !temporary(err) {
			return err
		}
		if ctx.Err() == nil {
			operation.Failed(causeOf(err))
		}
		if ended := pause(ctx, n); ended != nil {
			return fmt.Errorf("%w: %w", ended, err)
		}
	}
}

// pause waits before retry n. Jitter keeps clients from retrying at the same time.
func pause(ctx context.Context, n int) error {
	wait := backoff.Delay(firstBackoff, maxBackoff, n)
	backoff.Sleep(ctx, wait/2+rand.N(wait))
	return ctx.Err()
}

// lostError is a request without an answer, or one that needs new credentials.
type lostError struct {
	error
	sent bool // all of it may have reached the server
}

func (e *lostError) Unwrap() error { return e.error }

// sender is the SDK's HTTP client. It records whether a failed request was sent completely, because
// a server cannot execute one with an incomplete body.
type sender struct{ client aws.HTTPClient }

// Do sends a request.
func (s sender) Do(r *http.Request) (*http.Response, error) {
	countRequest(r)
	var body *countedBody
	if r.ContentLength > 0 {
		body = &countedBody{ReadCloser: r.Body}
		r.Body, r.GetBody = body, nil // a copy would not be counted
	}
	// The SDK leaves this unset, and net/http then does not wait for 100 Continue.
	r.Proto, r.ProtoMajor, r.ProtoMinor = "HTTP/1.1", 1, 1
	answer, err := s.client.Do(r)
	if err != nil {
		var dial *net.OpError
		unsent := errors.As(err, &dial) && dial.Op == "dial" || body != nil && body.read.Load() < r.ContentLength
		return answer, &lostError{err, !unsent}
	}
	return answer, nil
}

// countedBody counts the bytes read from a body. The transport reads on its own goroutine.
type countedBody struct {
	io.ReadCloser
	read atomic.Int64
}

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.read.Add(int64(n))
	return n, err
}
