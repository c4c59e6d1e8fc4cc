package cdc

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"
)

// changes turns pgoutput messages into events. PostgreSQL sends whole transactions in commit order,
// so nothing needs to be buffered.
type changes struct {
	session    *session
	relations  map[uint32]*relation // only of tables that the job has rows of
	partitions partitionIdentities

	done     place // everything up to here is in the output
	current  place // zero between transactions; before done while a transaction is sent again
	unproved bool  // the server has yet to send done.Last again; see lineage.go
	origin   origin
	change   rowChange
}

// partitionIdentities finds the partitions that log only the keys of old rows. If their table has
// REPLICA IDENTITY FULL, pgoutput presents such a key as a whole row with nulls. A change does not name
// its partition, but the first one follows the Relation messages of the table and the partition.
type partitionIdentities struct {
	table   uint32                     // of the previous message, if that was a Relation
	keyOnly map[uint32]map[uint32]bool // by table and partition
}

func (p *partitionIdentities) note(m *pglogrepl.RelationMessage) {
	switch {
	case p.table == 0:
	case m.ReplicaIdentity == 'f':
		delete(p.keyOnly[p.table], m.RelationID)
	case p.keyOnly[p.table] == nil:
		p.keyOnly[p.table] = map[uint32]bool{m.RelationID: true}
	default:
		p.keyOnly[p.table][m.RelationID] = true
	}
	p.table = m.RelationID
}

// idleUntil notes that no further transaction commits before an LSN.
func (c *changes) idleUntil(lsn pglogrepl.LSN) {
	if c.current.LSN == 0 && lsn > c.done.LSN {
		c.done.LSN, c.done.Steps = lsn, 0
	}
}

func (c *changes) decode(ctx context.Context, data []byte) error {
	if len(data) == 0 {
		return errMalformed
	}
	switch kind := pglogrepl.MessageType(data[0]); kind {
	case pglogrepl.MessageTypeInsert, pglogrepl.MessageTypeUpdate, pglogrepl.MessageTypeDelete:
		if err := c.change.parse(data[1:]); err != nil {
			return err
		}
		c.partitions.table = 0
		return c.row(ctx, kind)
	}
	message, err := parseOther(data)
	switch m := message.(type) {
	case *pglogrepl.BeginMessage:
		begun := commit{LSN: m.FinalLSN, XID: m.Xid, Micros: m.CommitTime.UnixMicro()}
		if c.unproved && begun != c.done.Last {
			return c.done.Last.lost()
		}
		c.idleUntil(m.FinalLSN)
		c.current, c.unproved = place{LSN: m.FinalLSN, Last: begun}, false
		c.origin.set(m.Xid, m.FinalLSN, m.CommitTime.UnixMilli())
	case *pglogrepl.CommitMessage:
		c.current = place{}
		c.idleUntil(m.TransactionEndLSN)
	case *pglogrepl.RelationMessage:
		c.partitions.note(m)
		return c.define(ctx, m)
	case *pglogrepl.TruncateMessage:
		c.partitions.table = 0
		for _, id := range m.RelationIDs {
			if r := c.relations[id]; c.step(2, r, &event{op: 't'}) {
				if err := c.session.refuseUnsent(r.setting, map[string]string{truncated: "it was truncated"}); err != nil {
					return err
				}
			}
		}
	}
	return err
}

// parseOther guards against pglogrepl's unchecked lengths.
func parseOther(data []byte) (m pglogrepl.Message, err error) {
	defer func() {
		if recover() != nil {
			m, err = nil, errMalformed
		}
	}()
	return pglogrepl.Parse(data)
}

// step advances in the transaction, and reports whether it has added the event. r may be nil.
func (c *changes) step(steps int64, r *relation, e *event) bool {
	c.current.Steps += steps
	if !c.current.after(c.done) {
		return false
	}
	c.done, e.origin = c.current, &c.origin
	if r != nil {
		c.session.out.add(r, e, c.done)
	}
	return r != nil
}

func (c *changes) row(ctx context.Context, kind pglogrepl.MessageType) error {
	change := &c.change
	r := c.relations[change.relation]
	if r == nil {
		c.step(2, nil, &event{})
		return nil
	}
	change.restore()
	hasOld, hasNew := len(change.old) > 0 || kind == pglogrepl.MessageTypeDelete, kind != pglogrepl.MessageTypeDelete
	if hasOld && len(change.old) != len(r.fields) || hasNew && len(change.new) != len(r.fields) {
		return errMalformed
	}
	if hasOld && r.lacksKey(change.old) || hasNew && r.lacksKey(change.new) {
		return gap{fmt.Errorf("a change to table %s was logged without its primary key, because the table had another replica identity", r.setting)}
	}
	if len(c.partitions.keyOnly[change.relation]) > 0 && r.hasOnlyKey(change.old) {
		change.oldIsKey = true
	}
	if hasNew && !c.done.after(c.current) && !c.session.watching {
		if err := c.checkWords(ctx, r, change.new); err != nil {
			return err
		}
	}
	wholeOld := hasOld && !change.oldIsKey
	deleted := event{op: 'd', before: change.old, beforeIsKey: change.oldIsKey}
	written := event{op: 'c', after: change.new, unchanged: change.unchanged}
	if len(change.unchanged) > 0 && !omitsUnchanged(c.session.settings) {
		written.invalid = fmt.Errorf("the log lacks a large value that this update did not change; set REPLICA IDENTITY FULL on table %s and its partitions", r.setting)
	}
	switch {
	case kind == pglogrepl.MessageTypeInsert:
		c.step(2, r, &written)
	case kind == pglogrepl.MessageTypeDelete:
		c.step(2, r, &deleted)
	case hasOld && !r.sameKey(change.old, change.new), wholeOld && c.session.key.differs(ctx, r, change.old, change.new, &c.origin):
		c.step(1, r, &deleted)
		c.step(1, r, &written)
	default:
		written.op = 'u'
		if wholeOld {
			written.before = change.old
		} else if c.session.key.needsOldRow(ctx, r, change.new, &c.origin) {
			c.session.warnings.Warn("replica-identity", "key for table "+r.setting,
				"it reads columns whose old values are not logged, so a row's old key gets no delete; set REPLICA IDENTITY FULL on the table and its partitions")
		}
		c.step(2, r, &written)
	}
	return nil
}

// define takes the columns that a table had at this point in the log.
func (c *changes) define(ctx context.Context, m *pglogrepl.RelationMessage) error {
	started := c.session.out.sent.started()
	i := slices.IndexFunc(started, func(p progress) bool { return p.OID == m.RelationID })
	if i < 0 {
		return nil
	}
	p := started[i]
	logged := &table{Schema: m.Namespace, Name: m.RelationName}
	logged.Columns = each(m.Columns, func(c *pglogrepl.RelationMessageColumn) column { return column{c.Name, c.DataType} })
	now, err := describe(ctx, c.session.db, []string{p.Setting}, "")
	if err != nil {
		return err
	}
	if now[0].OID == p.OID && len(now[0].Key) > 0 && !slices.Equal(now[0].keyNumbers(), p.KeyNumbers) {
		return gap{fmt.Errorf("the primary key of table %s has changed", p.Setting)}
	}
	// With REPLICA IDENTITY FULL the message does not mark the key, which may have been renamed.
	r, err := newRelation(ctx, c.session, logged, p, now[0].keyNames())
	if _, unknown := errors.AsType[gap](err); unknown {
		r, err = newRelation(ctx, c.session, logged, p, p.Key)
	}
	if err == nil {
		r.words, err = newWords(ctx, c.session.db, logged.Columns)
	}
	c.relations[p.OID] = r
	return err
}
