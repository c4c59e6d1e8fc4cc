package postgresio

import (
	"errors"
	"fmt"
	"slices"
)

// These texts are cast to a number to raise an error.
const (
	notDeleted = "weir: fewer rows deleted: " // DELETE skips the rows that a policy hides
	keyIgnored = "weir: keys are generated: "
)

// newShape returns the shape with the columns whose entries in written are not 0.
func (t *table) newShape(op operation, written []byte) *shape {
	guarded := t.Checks || t.Triggers || t.RowSecurity
	s := &shape{class: class{t, op}, infallible: !guarded && !t.Constrained}
	// Without key, programs may rely on ON CONFLICT to run BEFORE INSERT triggers for a whole row.
	s.updateFirst = t.noArbiter || t.namedKey && t.BeforeInsert && !t.generatedKey()
	for i := range t.Columns {
		if c := &t.Columns[i]; written[i] != 0 {
			s.columns, s.infallible = append(s.columns, c), s.infallible && c.checked
		} else if guarded || c.Sequence != 0 || t.Constrained && c.Generated || (c.NotNull || c.Domain) && !c.HasDefault {
			s.updateFirst, s.infallible = !t.generatedKey(), false
		}
	}
	if op == removeIfSafe {
		op, s.operation, s.guard = remove, remove, t.tombstoneGuard(s.columns)
	}
	s.alone = t.Triggers && !t.skipReplaced && (t.AfterTriggers || op == remove || op == upsert && s.updateFirst)
	s.copies = op == insert && len(s.columns) > 0 && !t.RowSecurity && !t.Rules
	for _, c := range s.columns {
		s.copies = s.copies && c.Scalar != "money"
		if op == upsert && t.CanUpdate && !c.CanUpdate && c.keyPosition == 0 {
			s.denied = c.refuse(errors.New("it lacks the SELECT or UPDATE privilege; omit the field"))
		}
	}
	switch {
	case len(s.columns) == 0:
		s.sql = "INSERT INTO " + t.Name + " SELECT FROM generate_series(1, $1::int)"
	case op == insert:
		s.sql = t.insertSQL(s) + source(s.columns)
	case op == remove && t.RowSecurity:
		s.sql = fmt.Sprintf("WITH v AS (%s), d AS (DELETE FROM %s t USING v WHERE %s RETURNING 1) "+
			"SELECT ('%s' || count(*))::int FROM d HAVING count(*) < (SELECT count(*) FROM v)", source(s.columns), t.Name, t.sameKey(), notDeleted)
	case op == remove:
		s.sql = fmt.Sprintf("DELETE FROM %s t USING (%s) v WHERE %s", t.Name, source(s.columns), t.sameKey())
	default:
		s.sql = t.upsertSQL(s)
	}
	return s
}

// source selects rows from one array parameter for each column. In the select list, unnest does not
// materialize them.
func source(columns []*column) string {
	n := 0
	return "SELECT " + list(columns, ", ", func(c *column) string {
		n++
		via := ""
		switch { // the text of money depends on the locale
		case c.Scalar == "money" && c.Array && !c.verbatim:
			via = "::numeric[]"
		case c.Scalar == "money" && !c.verbatim:
			via = "::numeric"
		}
		return fmt.Sprintf("unnest($%d::text[])%s::%s AS %s", n, via, c.Base, c.Quoted)
	})
}

func (t *table) sameKey() string {
	return list(t.key, " AND ", func(c *column) string {
		return fmt.Sprintf("t.%s::%s %s v.%[1]s", c.Quoted, c.Base, c.equals)
	})
}

func (t *table) insertSQL(s *shape) string {
	return fmt.Sprintf("INSERT INTO %s AS t (%s) ", t.Name, list(s.columns, ", ", quotedName))
}

// upsertSQL changes only the shape's columns of an existing row. ON CONFLICT builds and checks a new row
// before it finds the conflict. So a shape updates first if that could fail, run a trigger or advance a sequence.
func (t *table) upsertSQL(s *shape) string {
	changed := slices.DeleteFunc(slices.Clone(s.columns), func(c *column) bool { return c.keyPosition > 0 })
	assign := func(from string) string {
		return list(changed, ", ", func(c *column) string { return c.Quoted + " = " + from + "." + c.Quoted })
	}
	current := func(from string) string {
		if t.version == nil {
			return "true"
		}
		return fmt.Sprintf("(t.%s > %s.%[1]s) IS NOT TRUE", t.version.Quoted, from)
	}
	action, update := "NOTHING", ""
	missing := fmt.Sprintf("NOT EXISTS (SELECT FROM %s t WHERE %s)", t.Name, t.sameKey())
	if len(changed) > 0 {
		action = "UPDATE SET " + assign("excluded") + " WHERE " + current("excluded")
		update = fmt.Sprintf("UPDATE %s t SET %s FROM v WHERE %s AND %s", t.Name, assign("v"), t.sameKey(), current("v"))
		if t.RowSecurity { // UPDATE skips a row that a policy protects, but INSERT reports it
			update += " RETURNING " + list(t.key, ", ", func(c *column) string { return "t." + c.Quoted })
			missing = fmt.Sprintf("NOT EXISTS (SELECT FROM u t WHERE %s) AND NOT EXISTS (SELECT FROM %s t WHERE %[1]s AND NOT (%[3]s))", t.sameKey(), t.Name, current("v"))
		}
		update = ", u AS (" + update + ")"
	}
	conflict := fmt.Sprintf(" ON CONFLICT (%s) DO %s", list(t.key, ", ", quotedName), action)
	if t.noArbiter {
		conflict = ""
	}
	if !s.updateFirst {
		return t.insertSQL(s) + source(s.columns) + conflict
	}
	added := "SELECT * FROM v WHERE " + missing
	if t.rowsInteract { // the join may reorder rows; no table can have a column named ctid
		added = fmt.Sprintf("SELECT %s FROM (SELECT *, row_number() OVER () ctid FROM v) v WHERE %s ORDER BY ctid", list(s.columns, ", ", quotedName), missing)
	}
	return fmt.Sprintf("WITH v AS (%s)%s %s%s%s", source(s.columns), update, t.insertSQL(s), added, conflict)
}

// arrays returns the parameters of source.
func (s *rowSet) arrays(rows []*row, columns []*column) (params []any) {
	arrays := make([]array, len(columns))
	for i, c := range columns {
		arrays[i] = newArray(textOID, len(rows), min(len(s.value(rows[0], c))+2, 64))
	}
	for _, r := range rows { // sorted rows are scattered in memory, so each is visited once
		for i, c := range columns {
			arrays[i] = arrays[i].add(s.value(r, c))
		}
	}
	for _, a := range arrays {
		params = append(params, a)
	}
	return params
}

// appendWrite appends the statements that write rows of one shape.
func (s *rowSet) appendWrite(script []statement, rows []*row) []statement {
	sh := rows[0].shape
	if len(sh.columns) == 0 {
		return append(script, sql(sh.sql, len(rows)))
	}
	params := s.arrays(rows, sh.columns)
	if sh.guard != "" {
		script = append(script, sql(sh.guard, params...))
	}
	return append(script, sql(sh.sql, params...))
}

// trial plans the statement and checks its privileges, but has no effect.
func (s *shape) trial() statement {
	if len(s.columns) == 0 {
		return sql("EXPLAIN "+s.sql, 0)
	}
	return sql("EXPLAIN "+s.sql, slices.Repeat([]any{"{}"}, len(s.columns))...)
}

var copyEscapes = [256]byte{'\\': '\\', '\t': 't', '\n': 'n', '\r': 'r'}

// appendCopy appends rows in the text format of COPY.
func (s *rowSet) appendCopy(dst []byte, rows []*row) []byte {
	for _, r := range rows {
		for _, c := range r.shape.columns {
			value, start := s.value(r, c), 0
			if value == nil {
				dst = append(dst, `\N`...)
			}
			for i, b := range value {
				if escape := copyEscapes[b]; escape != 0 {
					dst, start = append(append(dst, value[start:i]...), '\\', escape), i+1
				}
			}
			dst = append(append(dst, value[start:]...), '\t')
		}
		dst[len(dst)-1] = '\n'
	}
	return dst
}
