package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/network"
	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

const (
	itemRows              = 100_000 // enough for a snapshot that spans several checkpoints
	changingRows          = 50      // spread evenly, so that a partial snapshot has only some
	changesPerTransaction = 8
	changeInterval        = 500 * time.Millisecond
)

// items writes the table that the PostgreSQL ingress reads.
type items struct {
	database *database
	model    *model.Model
	random   *rand.Rand
	price    int64 // the highest so far
	deleted  [changingRows]bool
}

func (t *items) fill(ctx context.Context) error {
	for id := range int64(itemRows) {
		t.price++
		t.model.SetPrice(fmt.Sprint(id), t.price)
	}
	_, err := t.database.query(ctx, fmt.Sprintf("INSERT INTO items SELECT n - 1, n FROM generate_series(1, %d) n", itemRows))
	return err
}

// change rolls one transaction back, and commits another.
func (t *items) change(ctx context.Context) error {
	sql := "BEGIN; INSERT INTO items VALUES (-1, 1); ROLLBACK; BEGIN;"
	for range changesPerTransaction {
		t.price++
		row := t.random.IntN(changingRows)
		id, price := row*(itemRows/changingRows), t.price
		switch {
		case t.deleted[row]:
			sql += fmt.Sprintf("INSERT INTO items VALUES (%d, %d);", id, price)
		case t.random.IntN(5) == 0:
			sql += fmt.Sprintf("DELETE FROM items WHERE id = %d;", id)
			price = 0
		default:
			sql += fmt.Sprintf("UPDATE items SET price = %d WHERE id = %d;", price, id)
		}
		t.deleted[row] = price == 0
		t.model.SetPrice(fmt.Sprint(id), price)
	}
	_, err := t.database.query(ctx, sql+"COMMIT")
	return err
}

// interruptSnapshot kills PostgreSQL after the first rows have arrived, and waits for all others.
// The proxy carries at most 4 MiB per delay, so the snapshot would take over 5 s on any machine.
func (t *items) interruptSnapshot(ctx context.Context, h *hosts) error {
	setDelay := func(d time.Duration) {
		for _, host := range h.nodes[jobManagers:] {
			h.setPath(host, h.postgres, damage{back: network.Fault{Delay: d}})
		}
	}
	setDelay(500 * time.Millisecond)
	err := eventually(ctx, func() error {
		if t.model.Totals()[model.SnapshotRow] == 0 {
			return errors.New("no row of the snapshot has arrived")
		}
		return nil
	})
	if err == nil {
		err = t.database.crash(ctx, 3*time.Second)
	}
	if err != nil {
		return err
	}
	setDelay(0)
	restarted := time.Now()
	log.Printf("  %d of %d rows of the snapshot arrived before the restart", t.model.Totals()[model.SnapshotRow], itemRows)
	return eventually(ctx, func() error { return t.model.Missing(restarted) })
}
