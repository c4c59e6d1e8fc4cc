package workflow

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Reader is the position of the copy of a run that answers its queries. The copy follows the journal by
// replay, so a query cannot change the run. A zero Reader starts a new copy.
type Reader struct {
	run      uint64
	revision uint32
	settings int // a copy gets them only when it starts
	position uint32
	token    uint64
}

// Query returns the answer to a query, after the events that the run has handled. It changes only reader.
func (m *Machine) Query(reader *Reader, guest Guest, name string, value, ext []byte) (*abi.Record, error) {
	r := &m.Run
	switch {
	case r.Status == NotStarted:
		return nil, ErrNotFound
	case !r.Ordered || !m.Config.Ordered:
		return nil, ErrNoHandler
	}
	var c cursor
	if reader.run == r.ID && reader.revision == r.revision && reader.settings == len(r.Settings) && reader.position <= r.Entries {
		c.position, c.token = reader.position, reader.token
	}
	*reader = Reader{}
	query := abi.Record{Kind: abi.RecordQuery, Time: r.Updated, Name: []byte(name), Value: value, Ext: ext}
	if host, ok := m.Host.(ReadChecker); ok && host.ChecksReads(&query) {
		query.Flags |= abi.FlagReport
	}
	for n, misses := replayEvents, 0; ; c = (cursor{}) {
		resumed := c.token != 0
		switch err := m.ask(&c, guest, n, &query); {
		case err == nil:
			if r.Entries > 0 {
				*reader = Reader{r.ID, r.revision, len(r.Settings), c.position, c.token}
			}
			if err := m.checkQuery(&query, c.reads); err != nil {
				return failure(400, prefix(err.Error(), maxCauseBytes)), nil
			}
			return resultOf(&c.commands[0]), nil
		case errors.Is(err, errMiss) && misses < maxMisses:
			misses++
		case resumed: // an earlier query may have changed the copy
		case len(c.sent) > 1: // the events may only need more fuel
			n = 1
		default:
			return failure(500, prefix(err.Error(), maxCauseBytes)), nil
		}
	}
}

// ask replays the rest of the journal, n events at a time, and leaves the answer in c.commands.
func (m *Machine) ask(c *cursor, guest Guest, n int, query *abi.Record) error {
	head, events := m.Run, []abi.Record{*query}
	if head.Entries == 0 { // as between two generations: the copy runs ahead to register its handlers
		i := slices.IndexFunc(head.Inbox, func(q Queued) bool { return q.Signal == nil })
		if i < 0 || len(m.Config.Versions) == 0 {
			return ErrNoHandler
		}
		start, err := ParseEntry(m.read(&head.Inbox[i]))
		if err != nil {
			return err
		}
		start.Event.Flags |= abi.FlagOrdered
		events = []abi.Record{start.Event, *query}
		if !head.HasCode() {
			head.Version = slices.Max(m.Config.Versions)
		}
	}
	entry := func(n uint32) (Entry, error) { return ParseEntry(m.Host.Get(ID{Journal, n})) }
	for {
		m.Host.Random(m.random[:8])
		activation, last, err := c.activate(nil, &head, abi.ReaderToken(binary.LittleEndian.Uint64(m.random[:])), n, entry)
		if err != nil {
			return err
		}
		for i := 0; last && i < len(events); i++ {
			activation = events[i].Append(activation)
		}
		reply, err := guest(activation)
		if err == nil {
			reply, err = c.verify(reply, m.Config.Services)
		}
		if err != nil {
			return err
		}
		if last {
			return c.readAnswer(bytes.Clone(reply), len(events))
		}
	}
}

func (c *cursor) readAnswer(reply []byte, turns int) (err error) {
	for range turns {
		if reply, err = c.turn(reply); err != nil {
			return err
		}
	}
	if len(c.commands) != 1 || c.commands[0].Kind != abi.RecordAnswer {
		return errReply
	}
	return nil
}
