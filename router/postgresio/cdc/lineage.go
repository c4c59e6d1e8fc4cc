package cdc

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
)

// This file proves that a server's history includes what the job has read. An LSN cannot, because a
// promoted standby or a restored copy uses the same LSNs for other commits.
//
// A stream confirms only what it has proved, so a slot vouches for the history before it. If the slot
// has not passed the job's last transaction, the stream starts there, and must receive that
// transaction first. Every later one is new to the job, even if it precedes the position's LSN.

// commit identifies a transaction. Without an XID, it is only the LSN from which the job has streamed.
type commit struct {
	LSN    pglogrepl.LSN `json:"lsn"`
	XID    uint32        `json:"xid,omitempty"`
	Micros int64         `json:"micros,omitempty"`
	// Unknown marks a position of release 0.4.0, which did not record its last transaction.
	Unknown bool `json:"unknown,omitempty"`
}

// next returns the first LSN at which a later transaction can commit.
func (c commit) next() pglogrepl.LSN {
	if c.XID == 0 {
		return c.LSN
	}
	return c.LSN + 1
}

func (c commit) lost() error {
	what := "the job's snapshot"
	if c.XID != 0 {
		what = fmt.Sprintf("transaction %d of %s", c.XID, time.UnixMicro(c.Micros).UTC().Format(time.RFC3339))
	}
	return gap{fmt.Errorf("the database has lost commits that the job has read, as in a failover or a restore: its log lacks %s at %s", what, c.LSN)}
}

// lineage identifies the log that the job reads. A zero field is unknown.
type lineage struct {
	System   string `json:"system,omitempty"`
	Timeline int32  `json:"timeline,omitempty"`
	// Created is where the slot began. A slot before that belongs to an earlier snapshot.
	Created pglogrepl.LSN `json:"created,omitempty"`
}

// descend returns the lineage of the sender's server, or a gap unless it continues that of a position.
func descend(ctx context.Context, sender conn, at position, slot slotStatus) (lineage, error) {
	server, err := pglogrepl.IdentifySystem(ctx, sender.PgConn)
	old, next := at.Lineage, lineage{server.SystemID, server.Timeline, at.Lineage.Created}
	switch {
	case err != nil || old.System == "":
		return next, err
	case next.System != old.System:
		return next, gap{fmt.Errorf("the url leads to database system %s, but the job has read system %s", next.System, old.System)}
	case next.Timeline < old.Timeline:
		return next, gap{fmt.Errorf("the server is on timeline %d, but the job has read timeline %d; it is a former primary or an old copy", next.Timeline, old.Timeline)}
	case next.Timeline > old.Timeline:
		switch fork, err := timelineEnd(ctx, sender, old.Timeline, next.Timeline); {
		case sqlState(err) == undefinedFile: // the other evidence remains
		case err != nil:
			return next, err
		case fork < at.Last.next():
			return next, at.Last.lost()
		case fork < slot.Confirmed:
			return next, gap{fmt.Errorf("the server was promoted at %s, but its replication slot skips the changes up to %s", fork, slot.Confirmed)}
		default:
			next.Created = 0 // a standby's slot may lag
		}
	}
	if at.Last.XID == 0 && slot.Confirmed < next.Created {
		return next, at.Last.lost()
	}
	return next, nil
}

// timelineEnd returns where the current timeline's history left an old one, or 0 if it never had it.
func timelineEnd(ctx context.Context, sender conn, old, current int32) (pglogrepl.LSN, error) {
	history, err := pglogrepl.TimelineHistory(ctx, sender.PgConn, current)
	for line := range strings.Lines(string(history.Content)) {
		if fields := strings.Fields(line); len(fields) >= 2 && fields[0] == fmt.Sprint(old) {
			return pglogrepl.ParseLSN(fields[1])
		}
	}
	return 0, err
}

// resume returns where a stream continues on a slot, and whether it must first receive p.Last again.
func (p place) resume(slot pglogrepl.LSN) (_ place, unproved bool) {
	if p.Steps == 0 {
		p.LSN = max(p.Last.next(), slot)
	}
	return p, slot < p.Last.next() && p.Last.XID != 0
}

// confirmable returns how far the slot may advance. A checkpoint's LSN may be from a history that was
// lost after its last transaction, so it counts only as far as this stream has found no other.
func (s *stream) confirmable() pglogrepl.LSN {
	switch durable, done := s.durable(), s.changes.done; {
	case s.changes.unproved || durable.Lineage != s.out.sent.Lineage:
		return 0
	case durable.Last != done.Last:
		return durable.Last.LSN
	default:
		return min(durable.LSN, s.out.sent.LSN, done.LSN)
	}
}
