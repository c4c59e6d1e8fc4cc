package postgresio

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

// target is an egress whose records a lane can write.
type target struct {
	settings *functions.ConnectorSettings
	number   uint16 // unique in the job
	job      string
	owner    string // of its refusals
	// trustsTombstones is the rule of 0.3.0: a tombstone's key is always the table's key.
	trustsTombstones bool
	// The spellings of the job's tables, and of those in other transactions.
	written, apart []string

	cached atomic.Pointer[table] // nil after an error
}

// load returns the table, and creates Weir's own if they are missing. It must not be called in a
// transaction.
func (g *target) load(ctx context.Context, conn session) (*table, error) {
	if t := g.cached.Load(); t != nil {
		return t, nil
	}
	t, err := g.inspect(ctx, conn)
	if err != nil {
		return nil, err
	}
	var script []statement
	if ddl := t.markerDDL(); !t.HasMarkers {
		script = []statement{advisoryLock(t.markers()), sql(ddl[0]), sql(ddl[1])}
	}
	if err := conn.exec(ctx, append(script, sql("COMMIT"))...); err != nil {
		return nil, err
	}
	g.cached.Store(t)
	return t, nil
}

// inspect begins a transaction and reads the catalog.
func (g *target) inspect(ctx context.Context, conn session) (*table, error) {
	s := g.settings
	revision, err := conn.value(ctx, begin(revisionOf(s))...)
	if err != nil {
		return nil, err
	}
	if revision == "" {
		return nil, fmt.Errorf("%w %s: it does not exist in database %s; create it, or name its schema", errUnusable, s.Text("table"), pgconnect.Database(s))
	}
	oid, _, _ := strings.Cut(revision, " ")
	description, err := conn.value(ctx, sql(describeTable, oid, s.Text("markerSchema"), textArray(g.written), textArray(g.apart)))
	if err != nil {
		return nil, err
	}
	t := &table{target: g, revision: revision}
	if err = json.Unmarshal([]byte(description), t); err == nil {
		err = t.link(s)
	}
	if err != nil {
		return nil, fmt.Errorf("%w %s: %w", errUnusable, s.Text("table"), err)
	}
	return t, nil
}

// targetsOf returns the job's egresses to the same database, by ID. A pending outbox can have records
// of one that no longer shares transactions.
func targetsOf(r *router.EgressRequest) map[string]*target {
	own, targets := r.Cluster.Settings, map[string]*target{}
	var written, apart []string
	for i := range r.Egresses {
		c := r.Egresses[i].Connector()
		if c.Kind != own.Kind || c.Validate() != nil {
			continue
		}
		// Another address may lead to the same database.
		written = append(written, pgconnect.Spellings(c.Settings.Text("table"))...)
		if c.ID != own.ID && !slices.Contains(r.Shared, c.ID) {
			apart = append(apart, pgconnect.Spellings(c.Settings.Text("table"))...)
		}
		if pgconnect.Location(c.Settings) == pgconnect.Location(own) {
			targets[c.ID] = &target{settings: c.Settings, number: uint16(i + 1), owner: r.Owners[c.ID]}
		}
	}
	targets[own.ID] = &target{settings: own, owner: r.Owner}
	for _, g := range targets {
		g.job, g.written, g.apart = r.Job, written, apart
		g.trustsTombstones = trustsTombstones(r.Compatibility)
	}
	return targets
}
