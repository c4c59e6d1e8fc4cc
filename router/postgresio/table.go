package postgresio

import (
	_ "embed" // for table.sql
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

//go:embed table.sql
var describeTable string

// table is an immutable description of the destination. Names are quoted for SQL.
type table struct {
	Name, Kind, Role, MarkerSchema string
	Columns                        []column
	Constraints                    map[string]string // the columns of each

	Indexes     []index
	ForeignKeys []foreignKey

	Root        uint32 // its OID, or that of the table whose partition it is
	Depth       int    // counts it and the tables that its foreign keys lead to, directly or not
	Cyclic      bool   // they lead back to it
	Checks      bool   // has CHECK constraints
	Constrained bool   // may refuse a row whose values fit their types

	// A delete can change other rows: any, those with triggers, or those of tables that the job writes
	// in other transactions.
	Cascades, CascadesToTriggers bool
	CascadesApart                string

	Triggers, BeforeInsert, AfterTriggers, Rules, RowSecurity, Unlogged bool
	ReadOnly, CanInsert, CanUpdate, CanDelete, CanCreate, HasMarkers    bool

	*target
	skipReplaced, cascadeDeletes, ignoreUnknown bool
	omittedKey                                  string
	foreignKeyWait                              time.Duration

	revision          string // see revisionOf
	noArbiter         bool   // ON CONFLICT does not support the key
	rowsInteract      bool   // through a constraint or a sequence
	changesReferences bool   // an upsert can change a column that a foreign key refers to
	guardsTombstones  bool   // see mayIgnoreKey
	namedKey          bool   // the egress sets key
	key               []*column
	version           *column
	exact, folded     map[string]*column // a folded name is nil if it is ambiguous
}

// column is a column of a table.
type column struct {
	Name, Quoted string
	Declared     string // the type as declared
	// Base is the type without domains and modifiers. A cast to Declared would truncate text silently.
	Base       string
	Scalar     string // the built-in type of the value or its elements, "enum", or ""
	Typmod     int    // of Scalar, or -1
	Collate    string // a COLLATE clause if the collation is nondeterministic
	TypeSchema string
	Sequence   uint32 // the OID of the one in its default, or 0

	Delimiter    string   // between the elements of an array
	MoneySamples []string // the longest positive and negative amounts in the database's locale

	Array, Domain, NotNull, HasDefault, Generated, AlwaysIdentity, CanInsert, CanUpdate bool

	scalarType
	keyPosition int    // from 1, or 0
	equals      string // the key's operator
	index       int
	round       bool
}

func (c *column) writable() bool { return !c.Generated && !c.AlwaysIdentity && c.CanInsert }

func quotedName(c *column) string { return c.Quoted }

// list formats and joins columns.
func list(columns []*column, separator string, format func(*column) string) string {
	parts := make([]string, len(columns))
	for i, c := range columns {
		parts[i] = format(c)
	}
	return strings.Join(parts, separator)
}

// revisionOf selects the table's OID, followed by a text that changes with its definition.
func revisionOf(s *functions.ConnectorSettings) statement {
	names := pgconnect.Spellings(s.Text("table"))
	return sql(`SELECT concat_ws(' ', c.oid, c.xmin, has_table_privilege(c.oid, 'INSERT'), has_table_privilege(c.oid, 'DELETE'),
		ARRAY(SELECT xmin FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 ORDER BY attnum),
		ARRAY(SELECT xmin FROM pg_index WHERE indrelid = c.oid ORDER BY indexrelid),
		ARRAY(SELECT oid FROM pg_trigger WHERE tgrelid = c.oid ORDER BY oid))
		FROM pg_class c WHERE c.oid = coalesce(to_regclass($1), to_regclass($2))`, names[0], names[1])
}

var errUnusable = errors.New("cannot write to table")

// link derives the unexported fields, and checks the table against the settings.
func (t *table) link(s *functions.ConnectorSettings) error {
	t.skipReplaced, t.cascadeDeletes, t.omittedKey = s.Bool("skipReplaced"), s.Bool("cascadeDeletes"), s.Text("omittedKey")
	t.ignoreUnknown, t.foreignKeyWait = s.Text("unknownFields") == "ignore", s.Duration("foreignKeyWait")
	t.exact, t.folded = map[string]*column{}, map[string]*column{}
	for i := range t.Columns {
		c := &t.Columns[i]
		c.index, c.round, c.scalarType, t.exact[c.Name] = i, s.Bool("round"), typeOf(c), c
		if s.Text("values") == "text" {
			c.scalarType = scalarType{convert: appendVerbatim, verbatim: true}
		}
		_, taken := t.folded[fold(c.Name)]
		if t.folded[fold(c.Name)] = c; taken {
			t.folded[fold(c.Name)] = nil
		}
	}
	if t.Kind != "r" && t.Kind != "p" {
		return errors.New("it is a view or another kind of relation; name an ordinary or partitioned table")
	}
	if err := t.chooseKey(s.List("key")); err != nil {
		return err
	}
	t.namedKey = s.Text("key") != ""
	if t.namedKey && t.omittedKey == "auto" && !t.generatedKey() {
		t.omittedKey = "record-key"
	}
	t.guardsTombstones = t.mayIgnoreKey()
	switch {
	case t.omittedKey == "record-key" && (len(t.key) == 0 || slices.ContainsFunc(t.key, func(c *column) bool { return !c.writable() })):
		return errors.New("key and omittedKey: record-key need key columns that the role can write, and that are not GENERATED ALWAYS")
	case t.Rules && len(t.key) > 0:
		return errors.New("PostgreSQL cannot upsert into a table with INSERT or UPDATE rules; use triggers instead")
	}
	if name := s.Text("versionColumn"); name != "" {
		if t.version = t.column(name); t.version == nil || len(t.key) == 0 || t.version.keyPosition > 0 || !t.version.writable() {
			return fmt.Errorf("versionColumn needs a key, and a writable column %q outside that key", name)
		}
	}
	return nil
}

// fold makes UserID, userId and user_id equal.
func fold(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

// column returns the column for a field, or nil.
func (t *table) column(field string) *column {
	if c := t.exact[field]; c != nil {
		return c
	}
	return t.folded[fold(field)]
}

func (t *table) generatedKey() bool {
	return slices.ContainsFunc(t.key, func(c *column) bool { return c.Generated })
}

func (t *table) markers() string  { return t.MarkerSchema + ".weir_markers" }
func (t *table) refusals() string { return t.MarkerSchema + ".weir_refusals" }

// markerDDL creates Weir's tables. They are a stored format.
func (t *table) markerDDL() []string {
	return []string{
		"CREATE TABLE IF NOT EXISTS " + t.markers() + " (lane text PRIMARY KEY, job text NOT NULL, fence bigint NOT NULL, epoch bigint NOT NULL)",
		"CREATE TABLE IF NOT EXISTS " + t.refusals() + " (owner text, id text, job text NOT NULL, epoch bigint NOT NULL, key bytea, value bytea, cause bytea, PRIMARY KEY (owner, id))",
	}
}
