package cdc

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// linger is how long a change waits for others to fill its batch.
const linger = 5 * time.Millisecond

// stream is one replication connection to the slot.
type stream struct {
	*session
	sender   conn
	until    *snapshot // nil if the stream does not end
	changes  changes
	backlog  int64 // the lag that the last batch reported; the log has no count of unread changes
	verified time.Time
	reported time.Time

	status    slotStatus // at the last check
	confirmed pglogrepl.LSN
	silent    time.Duration // spent waiting since the last message
}

// runStream sends the changes to copied rows. With a snapshot, it ends at that snapshot's LSN.
func runStream(ctx context.Context, session *session, until *snapshot) error {
	sender, err := session.connect(ctx, replicationProtocol)
	if err != nil {
		return err
	}
	defer sender.close()
	s := &stream{session: session, sender: sender, until: until, changes: changes{session: session, relations: map[uint32]*relation{}}}
	s.changes.partitions.keyOnly = map[uint32]map[uint32]bool{}
	if err := s.start(ctx); err != nil {
		return err
	}
	if err := s.verify(ctx); err != nil {
		return err
	}
	s.verified = time.Now()
	s.delay.Store(nil)
	socket := sender.Conn()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	for !s.ended() {
		if err := s.receive(ctx); err != nil {
			return err
		}
		if err := s.deliver(ctx); err != nil {
			return err
		}
	}
	return nil
}

// start takes the slot, unless the server lacks a part of the job's history.
func (s *stream) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	at := s.out.sent
	status, err := s.checkSlot(ctx, false)
	if err != nil {
		return err
	}
	s.backlogEnd = cmp.Or(s.backlogEnd, status.Flushed)
	next, err := descend(ctx, s.sender, at, status)
	if err != nil {
		return err
	}
	if at.Last.Unknown && status.Confirmed < at.Last.LSN {
		if s.watching {
			return errWake
		}
		s.out.revised = true
		s.warnOutdated("database", "cannot verify that it has every commit that the job read under release 0.4.0; "+
			"the job's rows are wrong only if the database was restored or has failed over since")
	}
	if _, hosts := s.settings.URL("url"); len(hosts) == 1 && status.Failover && at.Lineage.Timeline != 0 && next.Timeline > at.Lineage.Timeline {
		if s.watching {
			return errWake
		}
		s.warnings.Warn("source-retention", "former primary", uncheckedStandby, s.slot, s.job)
	}
	// A copy of a slot lacks the option, as does a slot of an earlier release.
	if majorVersion(s.db) >= failoverVersion && !status.Failover && !s.watching {
		if err := s.sender.Exec(ctx, "ALTER_REPLICATION_SLOT "+quote(s.slot)+" (FAILOVER true)").Close(); err != nil {
			return fmt.Errorf("enable failover for replication slot %s: %w", s.slot, err)
		}
	}
	err = pglogrepl.StartReplication(ctx, s.sender.PgConn, quote(s.slot), max(at.Last.LSN, status.Confirmed), pglogrepl.StartReplicationOptions{
		PluginArgs: []string{"proto_version '1'", "publication_names '" + strings.ReplaceAll(quote(at.Publication), "'", "''") + "'"},
	})
	if err != nil {
		return err
	}
	// The slot is checked again after it is taken, when no other client can advance it.
	if s.status, err = s.checkSlot(ctx, true); err != nil {
		return err
	}
	s.confirmed = max(status.Confirmed, s.status.Confirmed)
	s.changes.done, s.changes.unproved = at.resume(s.confirmed)
	s.out.sent.Lineage, s.out.revised = next, s.out.revised || next != at.Lineage
	return nil
}

func (s *stream) ended() bool {
	return s.until != nil && !s.changes.unproved && s.changes.done.LSN >= s.until.lsn
}

// endsBacklog reports whether the task waits for the news that the stream has passed backlogEnd.
func (s *stream) endsBacklog() bool {
	return !s.out.backlogRead && s.until == nil && !s.changes.unproved && s.changes.done.LSN >= s.backlogEnd && s.backlogAwaited.Load()
}

func (s *stream) checkSlot(ctx context.Context, taken bool) (slotStatus, error) {
	status, err := inspectSlot(ctx, s.db, s.slot)
	if err == nil {
		err = status.covers(s.slot, s.out.sent.place)
	}
	if err == nil && taken && status.Reader == 0 {
		err = errors.New("the server has closed the replication connection")
	}
	return status, err
}

// checkSender reports a WAL sender that waits for a standby, and ends one that does not reply. That
// one may only be busy with a large transaction, so its successor gets twice the time.
func (s *stream) checkSender(ctx context.Context) error {
	status, err := s.checkSlot(ctx, true)
	if err != nil {
		return err
	}
	s.delay.Store(nil)
	if status.Confirmed > s.status.Confirmed {
		s.silences = 0
	} else if status.AwaitsStandby && s.status.AwaitsStandby {
		s.delay.Store(&delay{cause: "waits for a standby in PostgreSQL's synchronized_standby_slots"})
	}
	s.status = status
	if s.silent < s.pacing.silence<<s.silences {
		return nil
	}
	s.silences++
	// If this fails, wal_sender_timeout frees the slot.
	_ = s.db.get(ctx, new(bool), "SELECT to_json(pg_terminate_backend(active_pid)) FROM pg_replication_slots WHERE slot_name = $1 AND active_pid = $2",
		s.slot, fmt.Sprint(s.sender.PID()))
	return fmt.Errorf("the WAL sender with PID %d has not replied for %s", status.Reader, s.silent)
}

// receive reads until a batch is due, or a status report. It uses deadlines, because a context
// would cost allocations for each message.
func (s *stream) receive(ctx context.Context) error {
	s.silent += s.pacing.status
	err := s.sender.Conn().SetReadDeadline(time.Now().Add(s.pacing.status))
	for err == nil && !s.out.full() && !s.ended() && !s.endsBacklog() {
		var received pgproto3.BackendMessage
		if received, err = s.sender.ReceiveMessage(context.Background()); pgconn.Timeout(err) {
			return nil
		}
		s.silent = 0
		switch m := received.(type) {
		case *pgproto3.CopyData:
			empty := len(s.out.messages) == 0
			err = s.handle(ctx, m.Data)
			if err == nil && empty && len(s.out.messages) > 0 {
				err = s.sender.Conn().SetReadDeadline(time.Now().Add(linger))
			}
		case *pgproto3.ErrorResponse:
			err = pgconn.ErrorResponseToPgError(m)
		case *pgproto3.CopyDone, *pgproto3.CommandComplete:
			err = errors.New("the server is shutting down")
		}
	}
	return err
}

func (s *stream) handle(ctx context.Context, data []byte) error {
	if len(data) == 0 {
		return errMalformed
	}
	switch data[0] {
	case pglogrepl.XLogDataByteID:
		log, err := pglogrepl.ParseXLogData(data[1:])
		if err != nil {
			return err
		}
		return s.changes.decode(ctx, log.WALData)
	case pglogrepl.PrimaryKeepaliveMessageByteID:
		keepalive, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err != nil {
			return err
		}
		if last := s.changes.done.Last; s.changes.unproved && keepalive.ServerWALEnd > last.LSN {
			return last.lost()
		}
		s.changes.idleUntil(keepalive.ServerWALEnd)
		if keepalive.ReplyRequested {
			return s.report()
		}
	}
	return nil
}

// deliver sends the batch, and does the periodic work.
func (s *stream) deliver(ctx context.Context) error {
	due := time.Since(s.verified) >= s.pacing.verify
	if due {
		if err := errors.Join(s.checkSender(ctx), s.verify(ctx)); err != nil {
			return err
		}
		s.verified = time.Now()
	}
	if s.endsBacklog() {
		s.out.backlogRead, s.out.revised = true, true
	}
	// Without messages, the position advances rarely, because that costs a checkpoint.
	advanced := uint64(max(s.changes.done.LSN, s.out.sent.LSN) - s.out.sent.LSN)
	if len(s.out.messages) > 0 || s.backlog > 0 || s.out.revised || s.ended() || due && advanced > 0 || advanced >= s.pacing.wakeBytes/16 {
		if err := s.send(ctx); err != nil {
			return err
		}
	}
	if s.watching && s.changes.done.LSN >= s.durable().LSN+pglogrepl.LSN(s.pacing.wakeBytes) {
		return errWake
	}
	if time.Since(s.reported) < s.pacing.status {
		return nil
	}
	return s.report()
}

func (s *stream) send(ctx context.Context) error {
	s.backlog = 0
	if s.out.full() {
		s.backlog = int64(len(s.out.messages))
	}
	end, remaining := s.out.sent, s.backlog
	if done := s.changes.done; done.Last != end.Last || done.after(end.place) {
		end.place = done
	}
	if s.until != nil {
		if err := s.until.dropUncopied(ctx, s.out); err != nil {
			return fmt.Errorf("compare keys: %w", err)
		}
		remaining = s.until.remaining(s.out)
	}
	if s.ended() {
		end.LSN, end.Steps = s.until.lsn, 0
	}
	blocked := time.Now()
	return s.out.send(ctx, end, remaining, func() {
		if time.Since(blocked) < s.pacing.hold {
			_ = s.report() // the next read fails too
			return
		}
		// PostgreSQL cannot shut down until its output is read.
		s.sender.close()
		if s.until != nil {
			s.until.db.close()
		}
	})
}

// report confirms the last checkpoint, and then reports what was received with no flush position.
// A server that is shutting down accepts that, and would otherwise wait until the session fails.
// pglogrepl cannot send it: it would confirm everything that was received.
func (s *stream) report() error {
	s.reported, s.confirmed = time.Now(), max(s.confirmed, s.confirmable())
	var wantsReply byte
	if s.silent > 0 {
		wantsReply = 1
	}
	for _, flushed := range []pglogrepl.LSN{s.confirmed, 0} {
		data := []byte{pglogrepl.StandbyStatusUpdateByteID}
		for _, n := range []uint64{uint64(s.changes.done.LSN), uint64(flushed), uint64(flushed), uint64(s.reported.UnixMicro() - postgresEpochMicros)} {
			data = binary.BigEndian.AppendUint64(data, n)
		}
		s.sender.Frontend().Send(&pgproto3.CopyData{Data: append(data, wantsReply)})
	}
	return s.sender.Frontend().Flush()
}
