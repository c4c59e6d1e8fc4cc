package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

const (
	undoSettings = "restorePoints: {keepInput: true, keepFor: 5m}, workflows: {retention: 5m}"
	faultyFactor = 100 // as in guest/faulty
)

// undo repeatedly deploys a faulty version, and undoes it by a restore with a replay.
type undo struct {
	purse
	point  struct{ Checkpoint uint64 }
	cycles int
}

func (u *undo) setUp(ctx context.Context) error { return u.deploy(ctx, "correct") }

func (u *undo) cycle(ctx context.Context) error {
	if err := inOrder(ctx, u.startRun, u.createPoint, u.damage, u.signalRun, u.checkRun, u.restore, u.checkRun); err != nil {
		return fmt.Errorf("undo %d: %w", u.cycles, err)
	}
	u.cycles++
	return nil
}

func (u *undo) submit(ctx context.Context, handler string) error {
	path := fmt.Sprintf("/n/%s/in/purse/wait/%d%s", u.name, u.cycles, handler)
	_, err := u.do(ctx, request{path: path, body: "x", status: http.StatusAccepted, header: map[string]string{"Prefer": "respond-async", "Idempotency-Key": path}})
	return err
}

// startRun returns after the run has made its first step, which the faulty version cannot replay.
func (u *undo) startRun(ctx context.Context) error {
	if err := u.submit(ctx, ""); err != nil {
		return err
	}
	return eventually(ctx, func() error { return u.expect(ctx, request{path: "deposit/runs", body: "0"}, u.cycles+1) })
}

func (u *undo) signalRun(ctx context.Context) error { return u.submit(ctx, "/signal.go") }

// checkRun checks that the run has finished on the correct module.
func (u *undo) checkRun(ctx context.Context) error {
	return u.expect(ctx, request{path: fmt.Sprint("wait/", u.cycles, "/result")}, 1)
}

func (u *undo) createPoint(ctx context.Context) error {
	return eventually(ctx, func() error {
		out, err := u.command(ctx, "restore-points create -o json "+u.name)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(out), &u.point)
	})
}

func (u *undo) damage(ctx context.Context) error {
	if err := u.deploy(ctx, "faulty"); err != nil {
		return err
	}
	for range 20 {
		if err := u.deposit(ctx, faultyFactor); err != nil {
			return err
		}
		if err := sleep(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// restore checks that the balance is as if only the correct version had run.
func (u *undo) restore(ctx context.Context) error {
	if err := u.apply(ctx, fmt.Sprintf("restore %s --at %d --yes", u.name, u.point.Checkpoint)); err != nil {
		return err
	}
	u.balance = u.deposits
	return u.deposit(ctx, 1)
}
