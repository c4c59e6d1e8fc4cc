package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/internal/tools/e2e/soak/model"
)

// entries has no primary key, so a duplicated row stays visible.
const tables = `CREATE TABLE entries (payment text, cents bigint, nonce text);
CREATE TABLE balances (account text PRIMARY KEY, count bigint, balance bigint, nonce text)`

const balanceViewer = "upserted row"

// database is PostgreSQL with the application's tables.
type database struct {
	process
	postgres *postgresserver.Server
}

func (d *database) start(ctx context.Context, address string) (err error) {
	if d.postgres, err = postgresserver.StartAt(ctx, address, "shared_buffers=16MB"); err != nil {
		return err
	}
	d.name, d.server = "postgres", d.postgres
	_, err = d.postgres.Query(ctx, tables)
	return err
}

// check passes both tables to the model, and removes the entries that it has read.
func (d *database) check(ctx context.Context, m *model.Model) error {
	d.down.RLock() // a crash would leave the outcome of the DELETE unknown
	defer d.down.RUnlock()
	rows, err := d.postgres.Query(ctx, "DELETE FROM entries RETURNING *; SELECT * FROM balances")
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
