package cdc

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pglogrepl"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

// snapshotSuffix ends the name of the temporary slot that exports a snapshot.
const snapshotSuffix = "_s"

// failoverVersion is the first in which standbys can copy a slot.
const failoverVersion = 17

var notInSlotName = regexp.MustCompile(`[^a-z0-9]+`)

// slotName names the slot and Weir's own publication. It must not change between releases. All
// databases of a server share the names of slots, which have at most 63 bytes.
func slotName(r router.Reservation) string {
	label := notInSlotName.ReplaceAllString(strings.ToLower(r.Job+"_"+r.Ingress.ID), "_")
	digest := sha256.Sum256([]byte(r.JobUID + "\x00" + r.Ingress.ID + "\x00" + pgconnect.Database(r.Ingress)))
	return fmt.Sprintf("weir_%.38s_%x", label, digest[:8])
}

// slotStatus is the zero value for a slot that does not exist.
type slotStatus struct {
	Failover          bool // standbys may copy it
	AwaitsStandby     bool
	Exists, Lost      bool
	Confirmed, LogEnd pglogrepl.LSN
	Flushed           pglogrepl.LSN // the end of the log that a WAL sender can read
	Retained          int64
	Reader            uint32 // process ID
}

func inspectSlot(ctx context.Context, db conn, name string) (s slotStatus, err error) {
	err = db.get(ctx, &s, `SELECT json_build_object('exists', true, 'lost', wal_status = 'lost', 'reader', active_pid,
		'failover', to_jsonb(s) -> 'failover', 'awaitsStandby', (SELECT wait_event = 'WaitForStandbyConfirmation' FROM pg_stat_activity WHERE pid = active_pid),
		'confirmed', confirmed_flush_lsn - '0/0', 'logEnd', pg_current_wal_insert_lsn() - '0/0', 'retained', pg_current_wal_insert_lsn() - restart_lsn,
		'flushed', pg_current_wal_flush_lsn() - '0/0')
		FROM pg_replication_slots s WHERE slot_name = $1 AND database = current_database()`, name)
	return s, err
}

// gap is an error about changes that the job has missed. Only a new snapshot resolves it.
type gap struct{ error }

func (gap) Is(target error) bool { return target == router.ErrTruncated }

// covers returns a gap unless the slot has all changes from a position on. PostgreSQL itself would
// silently start later.
func (s slotStatus) covers(name string, from place) error {
	var cause string
	switch {
	case !s.Exists:
		cause = "does not exist; it was dropped by an operator or with its job or ingress, or lost in a failover"
	case s.Lost:
		cause = "was invalidated by PostgreSQL, for example because it exceeded max_slot_wal_keep_size"
	case s.Confirmed > from.LSN:
		cause = fmt.Sprintf("is at %s, after the job's position %s; the savepoint is older than the slot, or another client has read the slot", s.Confirmed, from.LSN)
	case s.LogEnd < from.Last.next():
		return from.Last.lost()
	default:
		return nil
	}
	return gap{fmt.Errorf("replication slot %s %s", name, cause)}
}

// ensureSlot makes the slot cover a position. For a savepoint, it copies the slot of the original job.
func ensureSlot(ctx context.Context, db conn, name string, at *position) error {
	status, err := inspectSlot(ctx, db, name)
	switch {
	case err != nil:
		return err
	case at.LSN == 0 && at.Snapshot == 1 && status.Exists && !status.Lost:
		return nil
	case at.LSN == 0:
		if err := dropSlot(ctx, db, name); err != nil {
			return err
		}
		sql := "SELECT pg_create_logical_replication_slot($1, 'pgoutput')"
		if majorVersion(db) >= failoverVersion {
			sql = "SELECT pg_create_logical_replication_slot($1, 'pgoutput', failover => true)"
		}
		if err := db.exec(ctx, sql, name); err != nil {
			return err
		}
		status, err = inspectSlot(ctx, db, name)
		at.Lineage.Created = status.Confirmed
		return err
	case status.Exists || at.Slot == name:
		return status.covers(name, at.place)
	}
	if status, err = inspectSlot(ctx, db, at.Slot); err != nil {
		return err
	}
	if err := status.covers(at.Slot, at.place); err != nil {
		return err
	}
	return db.exec(ctx, "SELECT pg_copy_logical_replication_slot($1, $2)", at.Slot, name)
}

// dropSlot first ends the connections that use the slot, which may be those of a failed host.
func dropSlot(ctx context.Context, db conn, name string) error {
	err := db.exec(ctx, "SELECT pg_terminate_backend(active_pid, 2000) FROM pg_replication_slots WHERE slot_name IN ($1, $2)", name, name+snapshotSuffix)
	if err != nil {
		return err
	}
	return db.exec(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = $1", name)
}

// retention also protects the application, because it is called while the job does not run.
func retention(ctx context.Context, env connector.Env, r router.Reservation) (router.Retention, error) {
	db, err := source{env, r.Ingress}.connect(ctx, sqlProtocol)
	if err != nil {
		return router.Retention{}, err
	}
	defer db.close()
	if err := (publication{name: slotName(r)}).dropHarmful(ctx, db); err != nil {
		return router.Retention{}, fmt.Errorf("check publication %s: %w", slotName(r), err)
	}
	status, err := inspectSlot(ctx, db, slotName(r))
	if !status.Exists {
		return router.Retention{}, err
	}
	kept := router.Retention{Holder: "replication slot " + slotName(r), Bytes: status.Retained, Lost: status.Lost}
	if status.Failover {
		kept.Warning = source{env, r.Ingress}.checkStandbys(ctx, slotName(r))
	}
	return kept, err
}

func release(ctx context.Context, env connector.Env, r router.Reservation, successor *functions.ConnectorSettings) (err error) {
	name := slotName(r)
	defer func() {
		if err != nil {
			err = fmt.Errorf("drop replication slot and publication %s in %s: %w", name, pgconnect.Location(r.Ingress), err)
		}
	}()
	if successor != nil {
		if used, err := stillUsed(ctx, env, r, successor); used || err != nil {
			return err
		}
	}
	db, err := source{env, r.Ingress}.connect(ctx, sqlProtocol)
	if sqlState(err) == unknownDatabase {
		return nil
	} else if err != nil {
		return err
	}
	defer db.close()
	if err := dropSlot(ctx, db, name); err != nil {
		return err
	}
	return db.exec(ctx, "DROP PUBLICATION IF EXISTS "+name)
}

// stillUsed reports whether the successor reads the same slot, perhaps at another address.
func stillUsed(ctx context.Context, env connector.Env, r router.Reservation, successor *functions.ConnectorSettings) (bool, error) {
	if pgconnect.Location(successor) == pgconnect.Location(r.Ingress) {
		return true, nil
	}
	switch next, err := retention(ctx, env, router.Reservation{Job: r.Job, JobUID: r.JobUID, Ingress: successor}); {
	case err != nil:
		return false, err
	case next.Holder == "":
		return false, errors.New("they are kept for a rollback until the job has a slot at its new url")
	}
	before, err := source{env, r.Ingress}.identify(ctx)
	if err != nil {
		return false, err
	}
	after, err := source{env, successor}.identify(ctx)
	return before.SystemID == after.SystemID && before.DBName == after.DBName && before.Timeline == after.Timeline, err
}

func (s source) identify(ctx context.Context) (pglogrepl.IdentifySystemResult, error) {
	c, err := s.connect(ctx, replicationProtocol)
	if err != nil {
		return pglogrepl.IdentifySystemResult{}, err
	}
	defer c.close()
	return pglogrepl.IdentifySystem(ctx, c.PgConn)
}
