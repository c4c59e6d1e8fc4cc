package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync"
	"syscall"
	"time"
)

// server is Weir, a Kafka broker or PostgreSQL.
type server interface {
	PID() int
	Kill() error
	Restart(context.Context) error
}

// process injects faults into a server, and distinguishes them from unplanned exits.
type process struct {
	name   string
	server server
	down   sync.RWMutex // locked during a planned crash
	killed bool         // still set after a crash that was interrupted
}

func (p *process) crash(ctx context.Context, downtime time.Duration) error {
	if err := p.checkAlive(); err != nil {
		return err
	}
	p.down.Lock()
	defer p.down.Unlock()
	log.Printf("  kill %s for %v", p.name, downtime)
	p.killed = true
	if err := errors.Join(p.server.Kill(), sleep(ctx, downtime)); err != nil {
		return err
	}
	err := p.server.Restart(ctx)
	p.killed = err != nil
	return err
}

func (p *process) freeze(ctx context.Context, d time.Duration) error {
	log.Printf("  freeze %s for %v", p.name, d)
	pid := p.server.PID()
	return errors.Join(syscall.Kill(pid, syscall.SIGSTOP), sleep(ctx, d), syscall.Kill(pid, syscall.SIGCONT))
}

func (p *process) checkAlive() error {
	if !p.down.TryRLock() {
		return nil
	}
	defer p.down.RUnlock()
	if p.killed {
		return nil
	}
	if err := syscall.Kill(p.server.PID(), 0); err != nil {
		return fmt.Errorf("%s exited unexpectedly: %w", p.name, err)
	}
	return nil
}
