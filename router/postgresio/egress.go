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
	"github.com/weir-run/weir/internal/backoff"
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
	return append([]statement{sql("BEGIN ISOLATION LEVEL READ COMMITTED"), sql(`SELECT
		set_config('idle_in_transaction_session_timeout', '30s', true), set_config('lock_timeout', '2s', true),
		set_config('statement_timeout', '0', true), set_config('jit', 'off', true),
		CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', true) END`)}, then...)
}

// egress is one job's connection to one table.
type egress struct {
	request  *router.EgressRequest
	settings *functions.ConnectorSettings
	written  []string // see loadTable
	pool     pool
	sets     chan *rowSet // spare buffers, which a sync.Pool would lose between checkpoints

	table      atomic.Pointer[table]     // nil after an error
	deadlocked atomic.Pointer[time.Time] // the last time
	delays     sync.Map                  // the cause for each transaction that is being retried

	wake    chan struct{}
	mu      sync.Mutex // guards the at-least-once batches, whose size the tasks limit
	batches [][]byte
	done    []func(error)
}

func openEgress(env connector.Env, r *router.EgressRequest) (router.Egress, error) {
	s := r.Cluster.Settings
	e := &egress{request: r, settings: s, wake: make(chan struct{}, 1)}
	e.pool.slots = make(chan struct{}, s.Int("connections"))
	e.pool.connect = func(ctx context.Context) (session, error) { return connect(ctx, env, s) }
	e.sets = make(chan *rowSet, spareSets)
	for i := range r.Egresses {
		if other := r.Egresses[i].Connector(); other.Kind == s.Kind && other.Validate() == nil {
			e.written = append(e.written, spellings(other.Settings)...)
		}
	}
	_, err := pgconnect.Config(env, s)
	return e, err
}

func (e *egress) takeSet() *rowSet {
	select {
	case s := <-e.sets:
		return s
	default:
		return &rowSet{ignoreUnknown: e.settings.Text("unknownFields") == "ignore"}
	}
}

func (e *egress) releaseSet(s *rowSet) {
	s.reset(s.table)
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
		return errors.New("a tombstone needs the row's primary key as its key")
	case r.Value != nil && !bytes.HasPrefix(bytes.TrimSpace(r.Value), []byte("{")):
		return errNotObject
	}
	return nil
}

func (e *egress) Adopt(router.Lane) bool { return false }
func (e *egress) Close() error           { e.pool.trim(true); return nil }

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
			e.pool.trim(false)
			e.takeSet() // so that an idle egress keeps none
		case <-e.wake:
			e.sendQueued(ctx)
		}
	}
}

func (e *egress) sendQueued(ctx context.Context) {
	e.mu.Lock()
	w, callbacks := &writer{egress: e, outbox: e.batches, number: e.request.Restored + 1}, e.done
	e.batches, e.done = nil, nil
	e.mu.Unlock()
	if len(callbacks) == 0 {
		return
	}
	err := e.retry(ctx, permanent, func(conn session, t *table) error {
		return w.commit(ctx, conn, t, begin()...)
	})
	if err == nil && len(w.refusals) > 0 {
		e.request.Refuse(w.refusals)
	}
	for _, done := range callbacks {
		done(err)
	}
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

// retry calls try until it succeeds, or until fatal accepts its error.
func (e *egress) retry(ctx context.Context, fatal func(error) bool, try func(session, *table) error) error {
	id := new(int)
	defer e.delays.Delete(id)
	for n := 1; ; n++ {
		err := e.pool.with(ctx, func(conn session) (err error) {
			t := e.table.Load()
			if t == nil {
				if t, err = loadTable(ctx, conn, e.settings, e.written); err != nil {
					return err
				}
				e.table.Store(t)
			}
			return try(conn, t)
		})
		if err == nil || fatal(err) {
			return err
		}
		if !hasState(err, foreignKeyViolation) { // which is routine while another lane writes the parent
			e.table.Store(nil)
		}
		if hasState(err, deadlockDetected) {
			e.deadlocked.Store(new(time.Now()))
		}
		if !errors.Is(err, errAgain) {
			e.delays.Store(id, "egress "+e.settings.ID+": "+oneLine(err))
		}
		select {
		case <-time.After(backoff.Delay(firstRetry, maxRetry, n)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// takeTurns returns the statements that precede the rows of a transaction. Rows wait longer for locks
// than markers do. Lanes that have deadlocked would do so again, so they write one at a time.
func (e *egress) takeTurns(t *table) []statement {
	script := []statement{sql("SET LOCAL lock_timeout = '10s'")}
	if at := e.deadlocked.Load(); at != nil && time.Since(*at) < turnsAfterDeadlock {
		script = append(script, advisoryLock(t.Name))
	}
	return script
}

func advisoryLock(name string) statement {
	return sql("SELECT pg_advisory_xact_lock($1)", int64(functions.Hash([]byte("weir "+name))))
}
