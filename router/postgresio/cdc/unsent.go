package cdc

import (
	"context"
	_ "embed"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/weir-run/weir/router"
)

// This file finds the changes that logical replication does not send, by comparing the catalog with
// the position. Each is a gap, unless the setting ignore has its kind.

// The kinds of change that send no message for the rows that they affect.
const (
	truncated = "truncate"
	attached  = "attach"
	detached  = "detach"
	rewritten = "rewrite"
)

var unsentKinds = []string{truncated, attached, detached, rewritten}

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

// checkUnsent returns a gap for unsent changes, or notes the catalog's state for the next position.
func (s *session) checkUnsent(ctx context.Context, tables []*table) error {
	at := &s.out.sent
	next, horizon := slices.Clone(at.Tables), tables[0].Horizon
	for i, p := range at.started() {
		t := findTable(tables, p.OID)
		altered := p.Published != revision{} && p.Published != t.Published
		if !t.AllActions || altered && p.Published.Others == t.Published.Others {
			return gap{fmt.Errorf("publication %s was altered, so it may have omitted changes to table %s", at.Publication, p.Setting)}
		}
		next[i].Published, next[i].Layout, next[i].Vocabulary = t.Published, layoutOf(t, tables), vocabularyOf(t)
		if s.watching && !reflect.DeepEqual(next[i], p) {
			return errWake
		}
		s.warnAltered(t, p.Vocabulary.changesIn(t))
		if altered {
			s.warnings.Warn("table-changed", "publication "+at.Publication,
				"its owner or options were altered; if publish was reduced meanwhile, the job has missed changes. %s", s.remedies())
		}
		if !next[i].Layout.known() {
			s.warnings.Warn("table-changed", "table "+p.Setting, "an ingress can check only %d partitions for changes that PostgreSQL does not send", maxParts)
		} else if p.Layout.known() {
			causes, err := p.Layout.changesIn(ctx, s.db, t, at.Horizon)
			if sqlState(err) != "" { // usually a timeout, because maintenance has locked the table
				s.warnings.Warn("table-changed", "table "+p.Setting, "cannot check it for changes that PostgreSQL does not send; retrying: %v", err)
				next[i].Layout, horizon = p.Layout, at.Horizon
			} else if err := errors.Join(err, s.refuseUnsent(p.Setting, causes)); err != nil {
				return err
			}
		}
	}
	s.out.revised = s.out.revised || !reflect.DeepEqual(at.Tables, next)
	at.Tables, at.Horizon = next, horizon
	return nil
}

// refuseUnsent takes a cause for each kind of change to a table. It returns a gap unless all are ignored.
func (s *session) refuseUnsent(name string, causes map[string]string) error {
	ignore := slices.Clone(s.settings.List("ignore"))
	var refused []string
	for _, kind := range unsentKinds {
		if causes[kind] == "" || slices.Contains(ignore, kind) {
			continue
		}
		ignore, refused = append(ignore, kind), append(refused, causes[kind])
	}
	if len(refused) == 0 {
		return nil
	}
	return gap{fmt.Errorf("table %s changed without messages for its rows: %s. To continue without them, set ignore: [%s]",
		name, strings.Join(refused, "; "), strings.Join(ignore, ", "))}
}

// changesIn returns what has changed a table's rows since it had this layout, by kind.
func (l layout) changesIn(ctx context.Context, db conn, t *table, horizon uint32) (map[string]string, error) {
	causes, files := map[string]string{}, l.files()
	for _, p := range t.Parts {
		file, known := files[p.attachment()]
		delete(files, p.attachment())
		partition, altered := p.OID != t.OID, l.Columns != t.ColumnsVersion
		if p.File == 0 || p.File == file || !partition && !altered { // the stream has a table's truncations
			continue
		}
		replaced := p.File != p.OID // a table's first file has its OID
		switch found, err := examine(ctx, db, t, p, horizon); {
		case err != nil:
			return nil, err
		case !known && found.BeforeAttachment:
			causes[attached] = "partition " + p.Quoted + " was attached with rows"
		case !replaced || found.BeforeHorizon:
		case altered && found.HasRows && (found.BeforeFile || !found.Emptied):
			causes[rewritten] = "a column was altered and the rows were rewritten, as by ALTER COLUMN ... TYPE"
		case partition && !found.BeforeFile && (found.Emptied || !found.MayBeCopy):
			causes[truncated] = "partition " + p.Quoted + " was truncated"
		}
	}
	if len(files) > 0 {
		causes[detached] = "a partition was detached or dropped"
	}
	return causes, nil
}

// evidence shows how a part got its file and its rows.
type evidence struct {
	HasRows bool
	// These report that a row was written before an event. TRUNCATE and a rewrite by ALTER TABLE leave
	// no older rows, but VACUUM FULL does.
	BeforeAttachment, BeforeFile, BeforeHorizon bool

	Emptied   bool // the file comes from TRUNCATE; concurrent work can hide that
	MayBeCopy bool // it may come from VACUUM FULL, CLUSTER or ALTER TABLE
}

//go:embed evidence.sql
var evidenceSQL string

// examine reads through the table, because the role may have no privilege on a partition.
func examine(ctx context.Context, db conn, t *table, p part, horizon uint32) (found evidence, err error) {
	if err := db.get(ctx, nil, "SET statement_timeout = '2s'"); err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, db.get(ctx, nil, "RESET statement_timeout")) }()
	bounds := "true"
	if err := db.get(ctx, &bounds, "SELECT to_json(pg_get_partition_constraintdef($1))", fmt.Sprint(p.OID)); err != nil {
		return found, err
	}
	sql := strings.Replace(evidenceSQL, "PARTITION", t.Quoted+" WHERE ("+bounds+")", 1)
	err = db.get(ctx, &found, sql, fmt.Sprint(p.OID), fmt.Sprint(p.AttachedBy), fmt.Sprint(p.AttachedAt), fmt.Sprint(horizon))
	return found, err
}
