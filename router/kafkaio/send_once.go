package kafkaio

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// dedupWindow is how long after its first attempt a batch may be sent again. A broker recognizes a
// retry only while it remembers the producer, which is a day by default
// (producer.id.expiration.ms). The value is the Java client's default delivery.timeout.ms.
const dedupWindow = 2 * time.Minute

var errMayRepeat = errors.New("an earlier attempt may have been written, and the broker might not recognize a retry")

// SendOnce implements router.OnceSender. It uses an idempotent producer, and retries a batch whose
// outcome is unknown only with the same producer ID, epoch and sequence. It ignores
// EgressConfig.Library, because the client library gives no control over that.
func (e *Egress) SendOnce(encoded []byte, done func(dropped int, cause error)) {
	e.activity.use()
	out := &outgoing{open: 1}
	out.done = func(err error) {
		if err != nil { // the batch was not accepted at all
			out.dropped, out.cause = 0, err
			for range router.EgressRecords(encoded) {
				out.dropped++
			}
		}
		done(out.dropped, out.cause)
	}
	e.once.submit(encoded, out)
}

// abandon gives up records of a SendOnce, which continues with its other records.
func (s *sender) abandon(out *outgoing, records int, topic string, err error) {
	out.dropped += records
	out.cause = fmt.Errorf("send to %s: %w", topic, kconn.AuthError(err))
	if out.open -= records; out.open == 0 {
		s.end(out, nil)
	}
}

// abandonUnsure gives up a partition's first batch if it is at-most-once and may be in the log. It
// reports whether it did. The next batch starts a new producer epoch.
func (s *sender) abandonUnsure(p *sendPart) bool {
	b := p.queue[0]
	if !s.once || !b.unsure {
		return false
	}
	b.eachShare(func(out *outgoing, from, to int32) { s.abandon(out, int(to-from), p.topic.name, errMayRepeat) })
	s.renounce(p)
	s.resetFailures(p)
	p.pop()
	s.give(b)
	return true
}

// expire gives up a partition's first batch if it is too old for a safe retry.
func (s *sender) expire(p *sendPart, now time.Time) {
	if !s.once || len(p.queue) == 0 {
		return
	}
	// The wall clock also counts the time for which the machine was suspended.
	if b := p.queue[0]; !b.unsure {
		b.firstTry = now
	} else if max(now.Sub(b.firstTry), now.Round(0).Sub(b.firstTry)) > dedupWindow {
		s.abandonUnsure(p)
	}
}

// neverSent reports whether a request failed before it had a connection.
func neverSent(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}
