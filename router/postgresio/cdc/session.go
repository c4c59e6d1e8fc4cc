package cdc

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"
)

// errWake ends the watch of a sleeping job that has no new record, but must run.
var errWake = errors.New("the job must take a checkpoint")

// session reads from the last position that was sent until the first error.
type session struct {
	*ingress
	db    conn // for the catalog
	types typeCache
}

func runSession(ctx context.Context, in *ingress) error {
	in.out.discard()
	db, err := in.connect(ctx, sqlProtocol)
	if err != nil {
		return err
	}
	defer db.close()
	s := &session{ingress: in, db: db, types: typeCache{}}
	if !in.watching {
		if err := s.prepare(ctx); err != nil {
			return err
		}
	}
	for at := &s.out.sent; !at.loaded(s.out.tables) || at.Slot != s.slot || at.Publication != s.publication.name; {
		if in.watching {
			return errWake
		}
		if err := s.copyRound(ctx); err != nil {
			return err
		}
	}
	return runStream(ctx, s, nil)
}

// prepare creates the slot and the publication, and applies the settings to the position.
func (s *session) prepare(ctx context.Context) error {
	server, err := inspectServer(ctx, s.db)
	if err != nil {
		return err
	}
	if server.Standby {
		return errors.New("the server is a standby")
	}
	if err := server.check(); err != nil {
		return err
	}
	tables, err := s.readableTables(ctx, s.publication.name)
	if err != nil {
		return err
	}
	s.awaitTransactions()
	if err := ensureSlot(ctx, s.db, s.slot, &s.out.sent); err != nil {
		return err
	}
	if err := s.followTables(ctx, tables); err != nil {
		return err
	}
	// Check first: a restored database can give a table that is published again its former membership.
	if at := &s.out.sent; at.Publication == s.publication.name {
		if err := at.checkPublished(tables); err != nil {
			return err
		}
	}
	return s.publication.ensure(ctx, s.db, tables)
}

func (s *session) awaitTransactions() {
	s.delay.Store(&delay{"waits for open transactions in PostgreSQL to end; see pg_stat_activity", time.Now().Add(2 * time.Second)})
}

func (s *session) followTables(ctx context.Context, tables []*table) error {
	at, err := s.out.sent.follow(tables)
	if err != nil || reflect.DeepEqual(at, s.out.sent) {
		return err
	}
	return s.out.send(ctx, at, 0, func() {})
}

// readableTables describes the tables. If the application has changed one so that Weir's publication
// makes its updates fail, it also unpublishes that table.
func (s *session) readableTables(ctx context.Context, publicationName string) ([]*table, error) {
	tables, err := describe(ctx, s.db, s.out.tables, publicationName)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(tables, (*table).breaksUpdates) && !s.watching {
		if err := (publication{name: s.slot}).dropHarmful(ctx, s.db); err != nil {
			return nil, err
		}
	}
	return tables, checkReadable(tables)
}

// copyRound moves the position to a new snapshot, and copies rows from it for a limited time.
func (s *session) copyRound(ctx context.Context) error {
	began := time.Now()
	s.awaitTransactions()
	snap, err := openSnapshot(ctx, s)
	if err != nil {
		return fmt.Errorf("take a snapshot: %w", err)
	}
	defer snap.db.close()
	s.delay.Store(nil)
	if err := s.followTables(ctx, snap.tables); err != nil {
		return err
	}
	if len(s.out.sent.started()) > 0 {
		if err := runStream(ctx, s, snap); err != nil {
			return err
		}
	}
	// The snapshot has waited for all transactions that began before the publication was complete.
	at := s.out.sent
	if len(at.started()) == 0 || at.Publication != s.publication.name { // no stream can repeat the last transaction
		at.Last = commit{LSN: snap.lsn}
	}
	at.Lineage.System, at.Lineage.Timeline = snap.server.SystemID, snap.server.Timeline
	at.place, at.Slot, at.Publication, at.Tables = place{LSN: snap.lsn, Last: at.Last}, s.slot, s.publication.name, slices.Clone(at.Tables)
	if horizon := snap.tables[0].Horizon; len(at.started()) == 0 || int32(horizon-at.Horizon) < 0 { // IDs wrap around
		at.Horizon = horizon
	}
	for i := range at.Tables {
		p := &at.Tables[i]
		t := findTable(snap.tables, p.OID)
		p.Membership, p.Published = t.Membership, t.Published
		if i >= len(at.started()) {
			p.Layout, p.Vocabulary = layoutOf(t, snap.tables), vocabularyOf(t)
		}
	}
	if err := s.out.send(ctx, at, snap.remaining(s.out), func() {}); err != nil {
		return err
	}
	return snap.copy(ctx, s, max(s.pacing.hold, time.Since(began)))
}

// verify returns an error if the stream may lack changes, and unpublishes tables that no checkpoint needs.
func (s *session) verify(ctx context.Context) error {
	at := s.out.sent
	tables, err := s.readableTables(ctx, at.Publication)
	if err != nil {
		return err
	}
	if _, err := at.follow(tables); err != nil {
		return err
	}
	if err := at.checkPublished(tables); err != nil {
		return err
	}
	for _, p := range at.started() {
		t := findTable(tables, p.OID)
		if why := t.incomplete(omitsUnchanged(s.settings)); why != "" {
			s.warnings.Warn("replica-identity", "table "+t.Setting, "it %s", why)
		}
	}
	if err := s.checkUnsent(ctx, tables); err != nil {
		return err
	}
	if server, err := inspectServer(ctx, s.db); err != nil {
		return err
	} else if server.synchronous() {
		s.warnings.Warn("synchronous-standby", "database", synchronousAdvice)
	}
	durable := s.durable()
	if s.watching || durable.Publication != s.publication.name || !reflect.DeepEqual(durable.Tables, at.Tables) {
		return nil
	}
	if !s.publication.own {
		tables = nil
	}
	return publication{name: s.slot}.retain(ctx, s.db, tables)
}
