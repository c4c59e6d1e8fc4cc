package postgresio

import (
	"context"
	"sync"
	"time"
)

// maxIdle is short so that TaskManagers take turns if the database has too few connections.
const maxIdle = 10 * time.Second

// pool shares connections among the lanes of an egress. Unlike pgxpool, it keeps pgx's type system
// out of the binary.
type pool struct {
	connect func(context.Context) (session, error)
	slots   chan struct{}

	mu     sync.Mutex
	idle   []idleSession // oldest first
	closed bool
}

type idleSession struct {
	session
	since time.Time
}

// with lends a connection to use. After most errors it is closed, so that the next try also finds a
// new primary behind the same name.
func (p *pool) with(ctx context.Context, use func(session) error) (err error) {
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	s, ok := p.take()
	if !ok {
		if s, err = p.connect(ctx); err != nil {
			return err
		}
	}
	err = use(s)
	reusable := err == nil || hasState(err, foreignKeyViolation) && s.exec(ctx, sql("ROLLBACK")) == nil
	if !reusable || !p.put(s) {
		s.close()
	}
	return err
}

func (p *pool) take() (s session, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		s, p.idle, ok = p.idle[last].session, p.idle[:last], true
	}
	return s, ok
}

func (p *pool) put(s session) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.idle = append(p.idle, idleSession{s, time.Now()})
	}
	return !p.closed
}

// trim closes the connections that have been idle for too long. If final is set, it closes the pool.
func (p *pool) trim(final bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = p.closed || final
	for len(p.idle) > 0 && (final || time.Since(p.idle[0].since) >= maxIdle) {
		p.idle[0].close()
		p.idle = p.idle[1:]
	}
}
