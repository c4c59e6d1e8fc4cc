package cdc

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/weir-run/weir/router"
)

// This file finds the changes that logical replication does not send, by comparing the catalog with
// the position. The catalog cannot always tell a change of rows from routine work, so those raise a
// warning, as TRUNCATE does. Only an altered publication is a gap.

const (
	partBytes = 8
	// maxParts keeps all layouts within a third of a position.
	maxParts = router.MaxStateBytes / 4 / partBytes
)

// revision identifies a version of a row of pg_publication.
type revision struct {
	Xmin   uint32 `json:"xmin"`
	Others int32  `json:"others"` // a hash of the owner and the options other than publish
}

// layout is how a table is stored. It is zero if that is unknown.
type layout struct {
	Columns int32  `json:"columns"`
	Parts   []byte `json:"parts,omitempty"` // the attachment and the file of each part that has one
}

// attachment identifies a part, and changes if it is detached and attached again.
func (p part) attachment() uint32 { return p.OID + p.AttachedBy*2654435761 }

func layoutOf(t *table, all []*table) layout {
	total := 0
	for _, other := range all {
		total += len(other.Parts)
	}
	if total > maxParts && len(t.Parts) > maxParts/len(all) {
		return layout{}
	}
	l := layout{Columns: t.ColumnsVersion}
	for _, p := range t.Parts {
		if p.File != 0 {
			l.Parts = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(l.Parts, p.attachment()), p.File)
		}
	}
	return l
}

func (l layout) known() bool { return l.Columns != 0 || l.Parts != nil }

// files returns the file of each attachment.
func (l layout) files() map[uint32]uint32 {
	files := map[uint32]uint32{}
	for b := l.Parts; len(b) >= partBytes; b = b[partBytes:] {
		files[binary.BigEndian.Uint32(b)] = binary.BigEndian.Uint32(b[4:])
	}
	return files
}

// checkUnsent reports unsent changes, and notes the catalog's state for the next batch's position.
func (s *session) checkUnsent(ctx context.Context, tables []*table) error {
	at := &s.out.sent
	next := slices.Clone(at.Tables)
	for i, p := range at.started() {
		t := findTable(tables, p.OID)
		altered := p.Published != revision{} && p.Published != t.Published
		if !t.AllActions || altered && p.Published.Others == t.Published.Others {
			return gap{fmt.Errorf("publication %s was altered, so it may have omitted changes to table %s", at.Publication, p.Setting)}
		}
		next[i].Published, next[i].Layout = t.Published, layoutOf(t, tables)
		if s.watching && !reflect.DeepEqual(next[i], p) {
			return errWake
		}
		if altered {
			s.warnUnsent("publication "+at.Publication, "its owner or options were altered, which loses changes if publish was reduced meanwhile")
		}
		if !next[i].Layout.known() {
			s.warnings.Warn("table-changed", "table "+p.Setting, "an ingress can check only %d partitions for changes that PostgreSQL does not send", maxParts)
		} else if p.Layout.known() {
			causes, err := p.Layout.changesIn(ctx, s.db, t)
			if err != nil {
				return err
			}
			for subject, cause := range causes {
				s.warnUnsent(subject+" of table "+p.Setting, cause)
			}
		}
	}
	at.Tables = next
	return nil
}

func (s *session) warnUnsent(subject, cause string) {
	s.warnings.Warn("table-changed", subject, "%s. PostgreSQL sends no messages for that; to read the current rows, set snapshot: %d and deploy", cause, s.out.sent.Snapshot+1)
}

// changesIn returns what may have changed a table's rows since it had this layout, by subject.
func (l layout) changesIn(ctx context.Context, db conn, t *table) (map[string]string, error) {
	causes, files := map[string]string{}, l.files()
	for _, p := range t.Parts {
		file, known := files[p.attachment()]
		delete(files, p.attachment())
		if p.File == 0 || p.File == file {
			continue
		}
		if known && l.Columns != t.ColumnsVersion {
			causes["columns"] = "a column was altered and the table rewritten, which may have changed values, as ALTER COLUMN ... TYPE ... USING does"
			continue
		}
		if p.OID == t.OID { // the stream has its truncations
			continue
		}
		switch found, err := examine(ctx, db, t, p); {
		case sqlState(err) != "":
			causes["partitions"] = fmt.Sprintf("partition %s may have been truncated or attached with rows (%v)", p.Quoted, err)
		case err != nil:
			return nil, err
		case !known && found.BeforeAttachment:
			causes["attached partitions"] = "partition " + p.Quoted + " was attached with rows, which the job has not received"
		case p.File != p.OID && !found.BeforeFile: // a table's first file has its OID
			causes["truncated partitions"] = "partition " + p.Quoted + " appears to have been truncated, so the job may still have state for its rows"
		}
	}
	if len(files) > 0 {
		causes["removed partitions"] = "a partition was detached or dropped, so the job may still have state for its rows"
	}
	return causes, nil
}

// oldRows has the events before which some of a partition's rows were written.
type oldRows struct{ BeforeAttachment, BeforeFile bool }

// oldRowsSQL samples a partition. VACUUM FULL and TRUNCATE both replace the files of it and its
// indexes, but only the first keeps older rows and counts them. An age is negative after wraparound.
const oldRowsSQL = `SELECT json_build_object(
		'beforeAttachment', bool_or(CASE WHEN writer = $2::xid THEN command < $3::int8 ELSE NOT created = $2::xid AND age(writer) NOT BETWEEN 0 AND age($2::xid) END),
		'beforeFile', bool_or(reltuples >= 0 AND age(writer) NOT BETWEEN 0 AND replaced))
	FROM (SELECT xmin AS writer, cmin::text::int8 AS command FROM PARTITION AND tableoid = $1::oid LIMIT 1000) sample,
		(SELECT reltuples FROM pg_class WHERE oid = $1::oid) counted,
		(SELECT xmin AS created FROM pg_attribute WHERE attrelid = $1::oid AND attname = 'ctid') creation,
		(SELECT max(age(xmin)) AS replaced FROM pg_class WHERE oid = $1::oid OR oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = $1::oid)) files`

// examine reads through the table, because the role may have no privilege on the partition.
func examine(ctx context.Context, db conn, t *table, p part) (found oldRows, err error) {
	if err := db.get(ctx, nil, "SET statement_timeout = '2s'"); err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, db.get(ctx, nil, "RESET statement_timeout")) }()
	bounds := "true"
	if err := db.get(ctx, &bounds, "SELECT to_json(pg_get_partition_constraintdef($1))", fmt.Sprint(p.OID)); err != nil {
		return found, err
	}
	sql := strings.Replace(oldRowsSQL, "PARTITION", t.Quoted+" WHERE ("+bounds+")", 1)
	err = db.get(ctx, &found, sql, fmt.Sprint(p.OID), fmt.Sprint(p.AttachedBy), fmt.Sprint(p.AttachedAt))
	return found, err
}
