package postgresio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

const (
	// maxRecordBytes lets a refused record fit in the message that redrives it.
	maxRecordBytes = 16 << 20
	// spareSets limits the buffers that are kept between transactions.
	spareSets = 4
	// The delays between tries of a transaction.
	firstRetry = 10 * time.Millisecond
	maxRetry   = time.Second
	// turnsAfterDeadlock is how long lanes write one at a time after a deadlock.
	turnsAfterDeadlock = time.Minute
)

// begin starts a transaction that is durable and ends if Weir freezes, whatever the role's defaults.
func begin(then ...statement) []statement {
	return append([]statement{sql("BEGIN ISOLATION LEVEL READ COMMITTED"), sql("SET LOCAL statement_timeout = 0"), sql(`SELECT
		CASE WHEN current_setting('transaction_timeout', true) <> '0' THEN set_config('transaction_timeout', '0', true) END,
		set_config('idle_in_transaction_session_timeout', '30s', true), set_config('lock_timeout', '2s', true),
		set_config('exit_on_error', 'off', true), set_config('row_security', 'on', true),
		set_config('array_nulls', 'on', true), set_config('jit', 'off', true),
		CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', true) END`)}, then...)
}

// egress is one job's connection to a database. Its lanes also write the tables of the egresses
// that share its transactions.
type egress struct {
	request  *router.EgressRequest
	settings *functions.ConnectorSettings
	targets  map[string]*target
	pool     pool
	sets     chan *rowSet // spare buffers, which a sync.Pool would lose between checkpoints

	lastTook   atomic.Int64              // the duration of the last successful try
	deadlocked atomic.Pointer[time.Time] // the last time
	delays     sync.Map                  // the cause for each transaction that is being retried

	wake    chan struct{}
	mu      sync.Mutex // guards the at-least-once batches, whose size the tasks limit
	batches [][]byte
	done    []func(error)
}

func openEgress(env connector.Env, r *router.EgressRequest) (router.Egress, error) {
	s := r.Cluster.Settings
	e := &egress{request: r, settings: s, targets: targetsOf(r), wake: make(chan struct{}, 1)}
	e.pool.slots = make(chan struct{}, s.Int("connections"))
	e.pool.connect = func(ctx context.Context) (session, error) { return connect(ctx, env, s) }
	e.sets = make(chan *rowSet, spareSets)
	_, err := pgconnect.Config(env, s)
	return e, err
}

func (e *egress) takeSet() *rowSet {
	select {
	case s := <-e.sets:
		return s
	default:
		return new(rowSet)
	}
}

func (e *egress) releaseSet(s *rowSet) {
	s.reset(nil)
	select {
	case e.sets <- s:
	default:
	}
}

// Check refuses only what no table accepts. The table may change before the record is published.
func (e *egress) Check(r *router.EgressRecord) error {
	switch size := len(r.Key) + len(r.Value); {
	case size > maxRecordBytes:
		return fmt.Errorf("the row has %d bytes; the limit is %d MiB", size, maxRecordBytes>>20)
	case r.Value == nil && len(r.Key) == 0:
		return errors.New("a tombstone needs the row's key as its key")
	case r.Value != nil && !bytes.HasPrefix(bytes.TrimSpace(r.Value), []byte("{")):
		return errNotObject
	}
	return nil
}

func (e *egress) Adopt(router.Lane) bool { return false }
func (e *egress) Close() error           { e.pool.close(); return nil }

func (e *egress) Send(batch []byte, done func(error)) {
	e.mu.Lock()
	e.batches, e.done = append(e.batches, batch), append(e.done, done)
	e.mu.Unlock()
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// Run writes at-least-once output and closes idle connections.
func (e *egress) Run(ctx context.Context) error {
	tick := time.NewTicker(maxIdle / 2)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			e.pool.trim(maxIdle)
			e.takeSet() // so that an idle egress keeps none
		case <-e.wake:
			e.sendQueued(ctx)
		}
	}
}

func (e *egress) sendQueued(ctx context.Context) {
	e.mu.Lock()
	batches, callbacks := e.batches, e.done
	e.batches, e.done = nil, nil
	e.mu.Unlock()
	if len(callbacks) == 0 {
		return
	}
	err := e.write(ctx, batches)
	for _, done := range callbacks {
		done(err)
	}
}

// write commits at-least-once output, without a marker.
func (e *egress) write(ctx context.Context, batches [][]byte) error {
	w, err := e.newWriter(e.request.Restored+1, batches)
	if err != nil {
		return err
	}
	err = e.retry(ctx, permanent, func(conn session, t *table) error {
		if err := w.loadTables(ctx, conn); err != nil {
			return err
		}
		if err := conn.exec(ctx, begin()...); err != nil {
			return err
		}
		return w.commit(ctx, t, func(tails) []statement { return nil })
	})
	if err == nil && len(w.committed.refusals) > 0 {
		e.request.Refuse(w.committed.refusals)
	}
	return err
}

// Delay implements router.Delayer.
func (e *egress) Delay() (cause string) {
	for _, text := range e.delays.Range {
		cause = max(cause, text.(string))
	}
	return cause
}

func permanent(err error) bool {
	return errors.Is(err, errFenced) || errors.Is(err, router.ErrMarker) || errors.Is(err, router.ErrOutbox)
}

// routine reports whether an error leaves the connection and the descriptions of the tables valid.
func routine(err error) bool {
	return errors.Is(err, errAgain) || hasState(err, foreignKeyViolation, restrictViolation)
}

func (e *egress) forgetTables() {
	for _, g := range e.targets {
		g.cached.Store(nil)
	}
}

// retry calls try with the egress's own table until it succeeds, or until fatal accepts its error.
// A slow statement looks like a frozen server, so each timeout doubles the next.
func (e *egress) retry(ctx context.Context, fatal func(error) bool, try func(session, *table) error) error {
	id := new(int)
	defer e.delays.Delete(id)
	timeout := max(e.settings.Duration("timeout"), 2*time.Duration(e.lastTook.Load()))
	for n := 0; ; {
		err := e.pool.with(ctx, func(conn session) error {
			conn.timeout = timeout
			began := time.Now()
			t, err := e.targets[e.settings.ID].load(ctx, conn)
			if err == nil {
				err = try(conn, t)
			}
			if err == nil {
				e.lastTook.Store(int64(time.Since(began)))
			}
			return err
		})
		switch {
		case err == nil || fatal(err):
			return err
		case errors.Is(err, errAgain):
			continue
		case errors.Is(err, errSilent):
			timeout *= 2
		}
		if !routine(err) {
			e.forgetTables()
		}
		if hasState(err, deadlockDetected) {
			e.deadlocked.Store(new(time.Now()))
		}
		e.delays.Store(id, "egress "+e.settings.ID+": "+oneLine(err))
		n++
		if !backoff.Sleep(ctx, backoff.Delay(firstRetry, maxRetry, n)) {
			return ctx.Err()
		}
	}
}

// takeTurns returns the statements that precede the rows of a transaction. Rows wait longer for locks
// than markers do. Lanes that have deadlocked would do so again, so they write one at a time.
func (e *egress) takeTurns(t *table) []statement {
	script := []statement{sql("SET LOCAL lock_timeout = '5s'")}
	if at := e.deadlocked.Load(); at != nil && time.Since(*at) < turnsAfterDeadlock {
		script = append(script, advisoryLock(t.Name))
	}
	return script
}

func advisoryLock(name string) statement {
	return sql("SELECT pg_advisory_xact_lock($1)", int64(functions.Hash([]byte("weir "+name))))
}
