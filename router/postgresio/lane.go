package postgresio

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// errFenced restarts the job. Recovery then finds out whether commits were lost, and repeats those
// whose outboxes the checkpoint still has.
var errFenced = errors.New("the lane's marker has changed: another attempt has taken over, or the database was rolled back")

// lane owns one row of weir_markers. Every transaction locks that row first, and so waits for the
// outcome of an earlier commit whose response was lost.
type lane struct {
	*egress
	id     string
	fence  int64 // random, because a counter would repeat after the database lost commits
	marker atomic.Uint64
	// previous is the marker before the last Publish, whose outbox a checkpoint may still list.
	previous atomic.Uint64
}

func (e *egress) Lane(id string) (router.Lane, error) {
	return &lane{egress: e, id: id, fence: rand.Int64()}, nil
}

// Prepare does nothing, so that no row is locked while a checkpoint is undecided.
func (l *lane) Prepare(context.Context, uint64, [][]byte) {}
func (l *lane) Discard(context.Context)                   {}
func (l *lane) Close() error                              { return nil }
func (l *lane) Cookie() []byte                            { return l.CookieWith(nil) }

// CookieWith implements router.LossDetector.
func (l *lane) CookieWith(unpublished []uint64) []byte {
	cookie := binary.LittleEndian.AppendUint64(nil, l.marker.Load())
	cookie = binary.LittleEndian.AppendUint64(cookie, l.previous.Load())
	for _, number := range unpublished {
		cookie = binary.LittleEndian.AppendUint64(cookie, number)
	}
	return cookie
}

// lastPublished returns the newest outbox that the database must have, because the job no longer does.
func lastPublished(cookie []byte, pending []router.Pending) (last uint64) {
	for ; len(cookie) >= 8; cookie = cookie[8:] {
		if number := binary.LittleEndian.Uint64(cookie); len(pending) == 0 || number < pending[0].Number {
			last = max(last, number)
		}
	}
	return last
}

// blocksRecovery also accepts errors that need an operator, because a job that is still starting
// cannot show the cause of a delay.
func blocksRecovery(err error) bool {
	return permanent(err) || errors.Is(err, errUnusable) || hasState(err, "28", "3D", "3F", "42", "25006")
}

func (l *lane) Recover(ctx context.Context, known bool, last uint64, cookie []byte, pending []router.Pending) error {
	required := lastPublished(cookie, pending)
	err := l.retry(ctx, blocksRecovery, func(conn session, t *table) error {
		if !t.HasMarkers {
			ddl := t.markerDDL()
			return cmp.Or(conn.exec(ctx, begin(advisoryLock(t.markers()), sql(ddl[0]), sql(ddl[1]), sql("COMMIT"))...), errAgain)
		}
		// A new row has the epoch -1 until the end of this transaction.
		marker, err := l.lock(ctx, conn, t, last, sql("INSERT INTO "+t.markers()+` (lane, job, fence, epoch) VALUES ($1, $2, $3, -1)
			ON CONFLICT (lane) DO UPDATE SET fence = excluded.fence RETURNING epoch`, l.id, l.request.Job, l.fence))
		switch {
		case err != nil:
			return err
		case marker > int64(last):
			return fmt.Errorf("%w: %s has the output of checkpoint %d, but the job restored checkpoint %d; the checkpoint storage is an older copy", router.ErrMarker, t.Name, marker, last)
		case known && marker < int64(required) && !l.acceptsLoss(required):
			return l.lossError(t, marker, required, last)
		}
		l.marker.Store(uint64(max(marker, int64(required))))
		return conn.exec(ctx, l.advance(t, l.marker.Load()), sql("COMMIT"))
	})
	for _, p := range pending {
		if err == nil && p.Number > l.marker.Load() {
			_, err = l.publish(ctx, blocksRecovery, p.Number, p.Outbox)
		}
	}
	return err
}

func (l *lane) Publish(ctx context.Context, number uint64, outbox [][]byte) error {
	refusals, err := l.publish(ctx, permanent, number, outbox)
	if err == nil && len(refusals) > 0 {
		l.request.Refuse(refusals)
	}
	return err
}

func (l *lane) publish(ctx context.Context, fatal func(error) bool, number uint64, outbox [][]byte) ([]router.Refusal, error) {
	w := &writer{egress: l.egress, outbox: outbox, number: number}
	err := l.retry(ctx, fatal, func(conn session, t *table) error {
		marker, err := l.lock(ctx, conn, t, number, sql("SELECT epoch FROM "+t.markers()+" WHERE lane = $1 AND fence = $2 FOR UPDATE", l.id, l.fence))
		switch {
		case err != nil:
			return err
		case marker == int64(number): // the previous try has committed; writing again waits for replicas
			return conn.exec(ctx, l.advance(t, number), sql("COMMIT"))
		case marker != int64(l.marker.Load()):
			return errFenced
		}
		return w.commit(ctx, conn, t, l.advance(t, number))
	})
	if err == nil {
		l.previous.Store(l.marker.Load())
		l.marker.Store(number)
	}
	return w.refusals, err
}

func (l *lane) advance(t *table, number uint64) statement {
	return sql("UPDATE "+t.markers()+" SET epoch = $2 WHERE lane = $1", l.id, number)
}

// lock begins a transaction with a query that locks and returns the marker. If an earlier writer of
// the lane holds the lock, lock ends that session for the next try. No timeout of the server would,
// if the writer froze in the middle of a message.
func (l *lane) lock(ctx context.Context, conn session, t *table, newest uint64, query statement) (int64, error) {
	marker, err := conn.value(ctx, begin(query)...)
	switch {
	case hasState(err, lockNotAvailable):
		// Without the privilege for this, the lane keeps waiting and reports the lock.
		_ = conn.exec(ctx, sql("ROLLBACK"), sql("SELECT pg_terminate_backend(a.pid) FROM pg_stat_activity a JOIN "+t.markers()+
			" m ON a.backend_xid = m.xmax WHERE m.lane = $1 AND m.epoch <= $2 AND a.usename = session_user", l.id, newest))
		return 0, err
	case hasState(err, undefinedTable), err == nil && marker == "":
		return 0, errFenced
	case err != nil:
		return 0, err
	}
	return strconv.ParseInt(marker, 10, 64)
}

// lossPrefix ties a value of acceptLoss to this job, whose successor counts checkpoints from 1 again.
func (l *lane) lossPrefix() string {
	return fmt.Sprintf("job-%08x-through-", uint32(functions.Hash([]byte(l.request.Owner))))
}

func (l *lane) acceptsLoss(required uint64) bool {
	text, ours := strings.CutPrefix(l.settings.Text("acceptLoss"), l.lossPrefix())
	through, err := strconv.ParseUint(text, 10, 64)
	return ours && err == nil && required <= through
}

func (l *lane) lossError(t *table, marker int64, required, last uint64) error {
	found := fmt.Sprintf("its marker in %s is %d", t.markers(), marker)
	if marker < 0 {
		found = "it has no marker in " + t.markers()
	}
	return fmt.Errorf("%w: the database has lost commits: the lane wrote checkpoint %d to %s, but %s; "+
		"restore the database and restart the job, or continue without those rows by deploying egress %s with acceptLoss: %s%d",
		router.ErrMarker, required, t.Name, found, l.settings.ID, l.lossPrefix(), last)
}
