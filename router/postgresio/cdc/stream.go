package cdc

import (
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
}

// runStream sends the changes to copied rows. With a snapshot, it ends at that snapshot's LSN.
func runStream(ctx context.Context, session *session, until *snapshot) error {
	sender, err := session.connect(ctx, replicationProtocol)
	if err != nil {
		return err
	}
	defer sender.close()
	at := session.out.sent
	s := &stream{session: session, sender: sender, until: until, changes: changes{session: session, done: at.place, relations: map[uint32]*relation{}}}
	s.changes.partitions.keyOnly = map[uint32]map[uint32]bool{}
	starting, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = pglogrepl.StartReplication(starting, sender.PgConn, quote(s.slot), at.LSN, pglogrepl.StartReplicationOptions{
		PluginArgs: []string{"proto_version '1'", "publication_names '" + strings.ReplaceAll(quote(at.Publication), "'", "''") + "'"},
	})
	// The slot is checked after it is taken, when no other client can advance it.
	if err := errors.Join(err, s.checkSlot(ctx, err == nil)); err != nil {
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

func (s *stream) ended() bool { return s.until != nil && s.changes.done.LSN >= s.until.lsn }

func (s *stream) checkSlot(ctx context.Context, taken bool) error {
	status, err := inspectSlot(ctx, s.db, s.slot)
	if err == nil {
		err = status.covers(s.slot, s.out.sent.LSN)
	}
	if err == nil && taken && status.Reader == 0 {
		return errors.New("the server has closed the replication connection")
	}
	return err
}

// receive reads until a batch is due, or a status report. It uses deadlines, because a context
// would cost allocations for each message.
func (s *stream) receive(ctx context.Context) error {
	err := s.sender.Conn().SetReadDeadline(time.Now().Add(s.pacing.status))
	for err == nil && !s.out.full() && !s.ended() {
		var received pgproto3.BackendMessage
		if received, err = s.sender.ReceiveMessage(context.Background()); pgconn.Timeout(err) {
			return nil
		}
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
		if err := errors.Join(s.checkSlot(ctx, true), s.verify(ctx)); err != nil {
			return err
		}
		s.verified = time.Now()
	}
	// Without messages, the position advances rarely, because that costs a checkpoint.
	advanced := uint64(s.changes.done.LSN - s.out.sent.LSN)
	if len(s.out.messages) > 0 || s.backlog > 0 || due && advanced > 0 || advanced >= s.pacing.wakeBytes/16 {
		if err := s.send(ctx); err != nil {
			return err
		}
	}
	if s.watching && uint64(s.changes.done.LSN-s.durable().LSN) >= s.pacing.wakeBytes {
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
	end.place = s.changes.done
	if s.until != nil {
		if err := s.until.dropUncopied(ctx, s.out); err != nil {
			return fmt.Errorf("compare keys: %w", err)
		}
		remaining = s.until.remaining(s.out)
	}
	if s.ended() {
		end.place = place{LSN: s.until.lsn}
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
	s.reported = time.Now()
	for _, flushed := range []pglogrepl.LSN{s.durable().LSN, 0} {
		data := []byte{pglogrepl.StandbyStatusUpdateByteID}
		for _, n := range []uint64{uint64(s.changes.done.LSN), uint64(flushed), uint64(flushed), uint64(s.reported.UnixMicro() - postgresEpochMicros)} {
			data = binary.BigEndian.AppendUint64(data, n)
		}
		s.sender.Frontend().Send(&pgproto3.CopyData{Data: append(data, 0)})
	}
	return s.sender.Frontend().Flush()
}
