package postgresio

import (
	"context"
	"errors"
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
	if errors.Is(err, errSilent) {
		p.trim(0) // or each would cost another timeout
	}
	reusable := err == nil || routine(err) && (s.conn.TxStatus() == 'I' || s.exec(ctx, sql("ROLLBACK")) == nil)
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

// trim closes the connections that have been idle for at least a duration.
func (p *pool) trim(idle time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle) > 0 && time.Since(p.idle[0].since) >= idle {
		p.idle[0].close()
		p.idle = p.idle[1:]
	}
}

func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.trim(0)
}
