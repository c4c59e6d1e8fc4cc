package cdc

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

const positionFormat = 1

// position is stored as JSON in router.Position.State. Copies share their slices.
type position struct {
	Format      int     `json:"format"`
	Snapshot    int     `json:"snapshot"` // the setting
	Slot        string  `json:"slot,omitempty"`
	Publication string  `json:"publication,omitempty"`
	Lineage     lineage `json:"lineage,omitzero"`
	place
	// Tables are copied in this order. Cursor is the last copied key of the first unfinished one, as
	// an array of texts.
	Tables  []progress      `json:"tables,omitempty"`
	Cursor  json.RawMessage `json:"cursor,omitempty"`
	Scanned int64           `json:"scanned,omitempty"` // about how many rows precede Cursor
	Horizon uint32          `json:"horizon,omitempty"` // the layouts include all earlier transactions
}

// place is a point in the stream of changes. An LSN is not enough, because changes can share one.
type place struct {
	// LSN is after every finished transaction's commit record. It is 0 before the first snapshot.
	LSN pglogrepl.LSN `json:"lsn"`
	// Steps is the finished part of the transaction that commits at LSN. Each change has 2 steps,
	// because that of a key becomes 2 messages.
	Steps int64 `json:"steps,omitempty"`
	// Last is the transaction of the last step.
	Last commit `json:"last,omitzero"`
}

func (p place) after(other place) bool {
	return p.LSN > other.LSN || p.LSN == other.LSN && p.Steps > other.Steps
}

// progress identifies a table as the job has read it. See table for the fields.
type progress struct {
	Setting    string   `json:"name"`
	OID        uint32   `json:"oid"`
	Membership uint32   `json:"membership"`
	Key        []string `json:"key"` // the names at the snapshot, so that a rename changes no address
	KeyNumbers []int    `json:"keyNumbers"`
	Order      []string `json:"order,omitempty"` // the casts that order Cursor
	Copied     bool     `json:"copied,omitempty"`

	// These are from the last comparison with the catalog; see unsent.go.
	Published  revision   `json:"published,omitzero"`
	Layout     layout     `json:"layout,omitzero"`
	Vocabulary vocabulary `json:"vocabulary,omitzero"`
}

func (p *position) encode() router.State {
	text, _ := json.Marshal(p) // Cursor is valid, and nothing else can fail
	return router.State(text)
}

func decodePosition(state router.State) (p position, _ error) {
	if err := json.Unmarshal([]byte(state), &p); err != nil || p.Format != positionFormat {
		return p, fmt.Errorf("%w: the stored position is from another kind of ingress or a later release; give the ingress a new id", router.ErrStart)
	}
	return p, nil
}

// copying returns the index of the first unfinished table, or -1.
func (p *position) copying() int {
	return slices.IndexFunc(p.Tables, func(t progress) bool { return !t.Copied })
}

// started returns the tables of which the job may have rows.
func (p *position) started() []progress {
	switch i := p.copying(); {
	case i < 0:
		return p.Tables
	case p.Cursor != nil:
		return p.Tables[:i+1]
	default:
		return p.Tables[:i]
	}
}

// loaded reports whether all tables of the settings are copied.
func (p *position) loaded(names []string) bool {
	for _, name := range names {
		if !slices.ContainsFunc(p.Tables, func(t progress) bool { return t.Setting == name && t.Copied }) {
			return false
		}
	}
	return true
}

func firstPosition(s *functions.ConnectorSettings) position {
	return position{Format: positionFormat, Snapshot: s.Int("snapshot")}
}

// follow returns the position with the tables that the settings name now. It returns a gap if the
// rows that the job has no longer belong to one of them.
func (p position) follow(tables []*table) (position, error) {
	started := p.started()
	p.Tables = nil
	for _, old := range started {
		switch t := findTable(tables, old.OID); {
		case t == nil && slices.ContainsFunc(tables, func(t *table) bool { return t.Setting == old.Setting }):
			return p, gap{fmt.Errorf("table %s was replaced by another of the same name", old.Setting)}
		case t == nil && !old.Copied:
			p.Cursor, p.Scanned = nil, 0
		case t == nil:
		case !slices.Equal(t.keyNumbers(), old.KeyNumbers) || !old.Copied && !slices.Equal(t.keyCasts(), old.Order):
			return p, gap{fmt.Errorf("the primary key of table %s has changed", t.Setting)}
		default:
			old.Setting = t.Setting
			p.Tables = append(p.Tables, old)
		}
	}
	for _, t := range tables {
		if !slices.ContainsFunc(started, func(old progress) bool { return old.OID == t.OID }) {
			p.Tables = append(p.Tables, progress{Setting: t.Setting, OID: t.OID, Key: t.keyNames(), KeyNumbers: t.keyNumbers(), Order: t.keyCasts()})
		}
	}
	return p, nil
}

// checkPublished returns a gap unless each started table has been published since its snapshot.
func (p *position) checkPublished(tables []*table) error {
	for _, old := range p.started() {
		if t := findTable(tables, old.OID); t == nil || t.Membership != old.Membership {
			return gap{fmt.Errorf("table %s is no longer published as at its snapshot: either the database has lost commits, as in a failover or a restore, "+
				"or the table was removed from publication %s, or that publication was dropped", old.Setting, p.Publication)}
		}
	}
	return nil
}

func findTable(tables []*table, oid uint32) *table {
	if i := slices.IndexFunc(tables, func(t *table) bool { return t.OID == oid }); i >= 0 {
		return tables[i]
	}
	return nil
}
