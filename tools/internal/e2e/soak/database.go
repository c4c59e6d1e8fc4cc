package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

// entries has no primary key, so a duplicated row stays visible.
const tables = `CREATE TABLE entries (payment text, cents bigint, nonce text);
CREATE TABLE balances (account text PRIMARY KEY, count bigint, balance bigint, nonce text);
CREATE TABLE items (id bigint PRIMARY KEY, price bigint, description text DEFAULT repeat('x', 400));
ALTER TABLE items REPLICA IDENTITY FULL`

const balanceViewer = "upserted row"

// database is PostgreSQL with the application's tables.
type database struct {
	process
	postgres *postgresserver.Server
	url      string // for Weir, through the proxy
}

func (d *database) start(ctx context.Context, h *hosts) (err error) {
	d.url = "postgres://postgres@" + h.address(h.postgres, frontPort) + "/postgres"
	d.postgres, err = postgresserver.StartOn(ctx, h.postgres.Begin, h.address(h.postgres, serverPort), "shared_buffers=16MB", "wal_level=logical")
	if err != nil {
		return err
	}
	d.name, d.server = "postgres", d.postgres
	_, err = d.postgres.Query(ctx, tables)
	return err
}

// query waits for a planned crash to end, and delays the next, so its outcome is always known.
func (d *database) query(ctx context.Context, sql string) ([]string, error) {
	d.down.RLock()
	defer d.down.RUnlock()
	return d.postgres.Query(ctx, sql)
}

// check passes both output tables to the model, and removes the entries that it has read.
func (d *database) check(ctx context.Context, m *model.Model) error {
	rows, err := d.query(ctx, "DELETE FROM entries RETURNING *; SELECT * FROM balances")
	if err != nil {
		return fmt.Errorf("read the tables: %w", err)
	}
	for _, row := range rows {
		var a model.Account
		if values := strings.Split(row, "|"); len(values) == 3 {
			err = m.Observe(model.Result{Kind: model.Row, ID: values[0], Value: values[1], Nonce: values[2]})
		} else if _, err = fmt.Sscan(strings.Join(values[1:], " "), &a.Count, &a.Balance, &a.Nonce); err == nil {
			err = m.View(balanceViewer, values[0], a)
		}
		if err != nil {
			return fmt.Errorf("row %s: %w", row, err)
		}
	}
	return nil
}

func (d *database) close() error {
	if d.postgres == nil {
		return nil
	}
	return d.postgres.Stop()
}
