package cdc

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// publication selects the tables whose changes a slot sends.
type publication struct {
	name string
	own  bool // Weir creates, changes and drops it
}

func majorVersion(db conn) int {
	version := db.ParameterStatus("server_version")
	n, _ := strconv.Atoi(strings.TrimSuffix(version, strings.TrimLeft(version, "0123456789")))
	return n
}

// options returns the parameters of a publication that reports every change under its table's name.
func options(db conn) string {
	list := "publish = 'insert, update, delete, truncate', publish_via_partition_root = true"
	if majorVersion(db) >= 18 { // which otherwise refuses to update a table that has them in its replica identity
		list += ", publish_generated_columns = stored"
	}
	return "(" + list + ")"
}

func quotedNames(tables []*table) string {
	return strings.Join(each(tables, func(t *table) string { return t.Quoted }), ", ")
}

// missingSQL returns the statement after which the publication has all changes of the tables, or "".
func (p publication) missingSQL(ctx context.Context, db conn, tables []*table) (string, error) {
	var found *struct{ Complete, ViaRoot bool }
	err := db.get(ctx, &found, `SELECT json_build_object('complete', pubinsert AND pubupdate AND pubdelete AND pubtruncate, 'viaRoot', pubviaroot)
		FROM pg_publication WHERE pubname = $1`, p.name)
	missing := slices.DeleteFunc(slices.Clone(tables), func(t *table) bool { return t.Membership != 0 })
	switch {
	case err != nil:
		return "", err
	case found == nil:
		return "CREATE PUBLICATION " + quote(p.name) + " FOR TABLE " + quotedNames(tables) + " WITH " + options(db), nil
	case !found.Complete || !found.ViaRoot && slices.ContainsFunc(tables, func(t *table) bool { return t.Kind == "p" }):
		return "ALTER PUBLICATION " + quote(p.name) + " SET " + options(db), nil
	case len(missing) > 0:
		return "ALTER PUBLICATION " + quote(p.name) + " ADD TABLE " + quotedNames(missing), nil
	}
	return "", nil
}

// ensure completes Weir's own publication, and only checks another.
func (p publication) ensure(ctx context.Context, db conn, tables []*table) error {
	switch sql, err := p.missingSQL(ctx, db, tables); {
	case err != nil:
		return err
	case sql != "" && p.own:
		return db.exec(ctx, sql)
	case sql != "":
		return refusal{fmt.Errorf("publication %s does not publish every change of the tables; run: %s;", p.name, sql)}
	}
	return refuseTables(tables, func(t *table) string {
		if t.Filtered {
			return "has a row filter or column list in publication " + p.name + "; use a publication without them, and set filter in the ingress"
		}
		return ""
	})
}

func (p publication) members(ctx context.Context, db conn) (members []*table, _ error) {
	err := db.get(ctx, &members, `SELECT json_agg(json_build_object('oid', prrelid::int8, 'quoted', prrelid::regclass::text))
		FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = $1`, p.name)
	return members, err
}

// dropHarmful removes the tables whose updates fail because they are in Weir's own publication. It
// does not use the settings, because a table may have been renamed.
func (p publication) dropHarmful(ctx context.Context, db conn) error {
	members, err := p.members(ctx, db)
	if err != nil || len(members) == 0 {
		return err
	}
	members, err = describe(ctx, db, each(members, func(t *table) string { return t.Quoted }), p.name)
	if err != nil {
		return err
	}
	return p.drop(ctx, db, slices.DeleteFunc(members, func(t *table) bool { return !t.breaksUpdates() }))
}

// retain removes all other tables from Weir's own publication, if it exists.
func (p publication) retain(ctx context.Context, db conn, tables []*table) error {
	members, err := p.members(ctx, db)
	if err != nil {
		return err
	}
	return p.drop(ctx, db, slices.DeleteFunc(members, func(m *table) bool { return findTable(tables, m.OID) != nil }))
}

func (p publication) drop(ctx context.Context, db conn, members []*table) error {
	if len(members) == 0 {
		return nil
	}
	err := db.Exec(ctx, "SET LOCAL lock_timeout = '2s'; ALTER PUBLICATION "+quote(p.name)+" DROP TABLE "+quotedNames(members)).Close()
	if sqlState(err) == lockNotAvailable { // as during VACUUM; the next check tries again
		return nil
	}
	return err
}
