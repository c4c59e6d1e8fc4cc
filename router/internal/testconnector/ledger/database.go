package ledger

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
)

var databases sync.Map // *Database by URL

// Database simulates a server with one table. Holding its lock stands for a transaction.
type Database struct {
	Down atomic.Bool
	// AllowNegative drops the constraint.
	AllowNegative atomic.Bool
	// LoseAcks is the number of further commits that succeed but return an error.
	LoseAcks atomic.Int64

	password string

	mu       sync.Mutex
	rows     []byte // encoded records
	refusals []refusal
	markers  map[string]marker
}

type refusal struct {
	router.Refusal
	owner  string
	number uint64
}

type marker struct{ fence, number uint64 }

// Serve replaces the database at a URL with an empty one.
func Serve(url, password string) *Database {
	db := &Database{password: password, markers: map[string]marker{}}
	databases.Store(url, db)
	return db
}

// Rows returns the committed rows in order.
func (db *Database) Rows() (records []router.EgressRecord) {
	db.mu.Lock()
	defer db.mu.Unlock()
	for r := range router.EgressRecords(db.rows) {
		records = append(records, *r)
	}
	return records
}

// transact waits until the database is available.
func (db *Database) transact(ctx context.Context, do func() error) error {
	for db.Down.Load() {
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	return do()
}
