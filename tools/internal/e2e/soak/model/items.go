package model

import (
	"fmt"
	"time"
)

// items checks the messages of the PostgreSQL ingress against the history of each row.
type items struct {
	rows   map[string]*item
	behind map[string]*item // the rows with versions that have not been seen
}

type item struct {
	versions []version
	seen     int // number of versions
}

type version struct {
	price   int64 // 0 if the row is deleted
	written time.Time
}

// SetPrice records a write to a row, with a price that the row has never had, or 0 for a delete.
// Call it before the commit.
func (m *Model) SetPrice(id string, price int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	row := m.items.rows[id]
	if row == nil {
		row = &item{}
	}
	row.versions = append(row.versions, version{price, time.Now()})
	m.items.rows[id], m.items.behind[id] = row, row
}

// message returns the change that led to a version, as "OP BEFORE AFTER".
func (row *item) message(i int) string {
	after := row.versions[i].price
	switch {
	case i == 0 || row.versions[i-1].price == 0:
		return fmt.Sprintf("c 0 %d", after)
	case after == 0:
		return fmt.Sprintf("d %d 0", row.versions[i-1].price)
	}
	return fmt.Sprintf("u %d %d", row.versions[i-1].price, after)
}

// start returns the version that a row's first message shows. The snapshot may have seen any, and if
// the row was deleted at that time, it starts with the next insert.
func (row *item) start(message string) (index int, ok bool) {
	for i, v := range row.versions {
		inserted := i > 0 && row.versions[i-1].price == 0
		if v.price != 0 && message == fmt.Sprintf("r 0 %d", v.price) || inserted && message == row.message(i) {
			return i, true
		}
	}
	return 0, false
}

func (t *items) check(r Result) error {
	row := t.behind[r.ID]
	switch {
	case row == nil:
		return fmt.Errorf("duplicated or unexpected result: %+v", r)
	case row.seen == 0:
		skipped, ok := row.start(r.Value)
		if !ok {
			return fmt.Errorf("wrong result: row %s cannot start with %q", r.ID, r.Value)
		}
		row.seen = skipped
	case r.Value != row.message(row.seen):
		return fmt.Errorf("lost, repeated or wrong change: row %s has %q, want %q", r.ID, r.Value, row.message(row.seen))
	}
	row.seen++
	if row.seen == len(row.versions) {
		delete(t.behind, r.ID)
	}
	return nil
}
