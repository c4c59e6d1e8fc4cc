package kafkaio

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router"
)

// noMarkerCookie is the cookie of a lane that has never been permitted to write a marker.
const noMarkerCookie = "\x00"

// fallbackLane is a lane that carries only dead letters. If the cluster denies it the marker topic
// or its transactional ID from the start, it writes them at least once, without transactions. Once
// a manifest records that the lane has a marker, it never falls back.
type fallbackLane struct {
	*Lane
	plain *librarySender // nil while the lane is transactional
}

// Recover implements router.Lane.
func (f *fallbackLane) Recover(ctx context.Context, known bool, last uint64, cookie []byte, pending []router.Pending) error {
	err := f.Lane.Recover(ctx, known, last, cookie, pending)
	denied := errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
	if !denied || errors.Is(err, router.ErrRefused) || known && string(cookie) != noMarkerCookie {
		return err
	}
	f.e.warnOnce("fallback", "no permission for transactions, so dead letters are written at least once; "+
		"for exactly-once, grant access to the marker topic and transactional IDs or set kafkaPrefix", "err", err)
	f.plain = newLibrarySender(f.e)
	for _, p := range pending {
		if err := f.Publish(ctx, p.Number, p.Outbox); err != nil {
			return err
		}
	}
	return nil
}

// Cookie implements router.Lane.
func (f *fallbackLane) Cookie() []byte {
	if f.plain != nil {
		return []byte(noMarkerCookie)
	}
	return f.Lane.Cookie()
}

// Prepare implements router.Lane.
func (f *fallbackLane) Prepare(ctx context.Context, number uint64, outbox [][]byte) {
	if f.plain == nil {
		f.Lane.Prepare(ctx, number, outbox)
	}
}

// Publish implements router.Lane.
func (f *fallbackLane) Publish(ctx context.Context, number uint64, outbox [][]byte) error {
	if f.plain == nil {
		return f.Lane.Publish(ctx, number, outbox)
	}
	f.e.activity.use()
	if err := f.plain.insist(ctx, outbox...); err != nil {
		return sizeError(publishError(f.id, number, err))
	}
	return nil
}

// Close implements router.Lane.
func (f *fallbackLane) Close() error {
	if f.plain != nil {
		f.plain.writer.close()
	}
	return f.Lane.Close()
}
