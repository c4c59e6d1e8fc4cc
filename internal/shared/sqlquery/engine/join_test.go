package engine_test

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// Comparing all pairs of rows would exceed the time limit.
func TestJoinsUseAnIndex(t *testing.T) {
	const size = 50_000
	f := newFixture()
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		f.limits.Timeout = 20 * time.Minute // the detector makes SQLite about 20 times slower
	}
	clear(f.rows)
	for i := range int64(size) {
		f.rows["a"] = append(f.rows["a"], row{fmt.Sprint(i), i, "1"})
		f.rows["b"] = append(f.rows["b"], row{"large", i, fmt.Sprint(i)})
	}
	for _, source := range []string{
		"a WHERE NOT EXISTS (SELECT 1 FROM a c WHERE c.n = -1 - a.n AND c.doc = a.doc)",
		"a WHERE (SELECT count(*) FROM b WHERE b.key = 'large' AND b.doc = a.n)",
		"b JOIN a ON a.key = b.n",
		"a LEFT JOIN b ON b.doc = a.n",
		"a JOIN b ON b.n BETWEEN a.n AND a.n + 0.5",
	} {
		t.Run(source, func(t *testing.T) {
			got, err := f.run(t.Context(), sqlquery.Query{SQL: "SELECT count(*) FROM " + source})
			if check(t, err); string(got.Rows) != fmt.Sprintf("[[%d]]", size) {
				t.Errorf("got %s", got.Rows)
			}
		})
	}
}

func TestHashedTablesMatchPlainTables(t *testing.T) {
	f := newFixture()
	clear(f.rows)
	for i := range int64(100) {
		f.rows["a"] = append(f.rows["a"], row{fmt.Sprint(i), i, "[]"})
		f.rows["b"] = append(f.rows["b"], row{fmt.Sprint(i), i % 50, fmt.Sprint("0", i)})
	}
	for key := range strings.SplitSeq("042|42.0| 42 |4.2e1|+42|42x|-0.0||\xff|Inf|9e999|0.3|0.30000000000000004|9007199254740993|9007199254740993.0|-9223372036854775809", "|") {
		for _, n := range []int64{1 << 53, 1<<53 + 1, -1 << 63} {
			f.rows["a"], f.rows["b"] = append(f.rows["a"], row{key, n, "[]"}), append(f.rows["b"], row{key, n, "[]"})
		}
	}
	db := f.plain(t)
	for _, join := range []string{
		"JOIN b ON b.key = a.n", "FULL JOIN b ON b.key = a.n", "JOIN b ON b.key = a.key", "LEFT JOIN b ON b.key = a.n + 0",
		"LEFT JOIN b ON b.doc = a.n AND b.n = a.key", "LEFT JOIN b ON b.key = CAST(a.key AS REAL)", "LEFT JOIN b ON b.key = a.key * 1.0",
		"LEFT JOIN b ON b.key = a.n OR b.doc = a.n", "LEFT JOIN b ON b.key = nullif(a.key, '7')", "LEFT JOIN b ON b.key IS a.n",
		"JOIN b ON a.n = 1 AND b.key IN (SELECT CAST(42 AS INT))", "JOIN b ON a.n = 1 AND (b.key, b.n) /**/ IN (SELECT CAST(42 AS INT), 1 << 53)",
		"LEFT JOIN b ON b.key = a.key COLLATE RTRIM", "LEFT JOIN b ON b.key > a.n", "LEFT JOIN b ON (b.key, b.doc) = (a.n, a.doc)",
	} {
		// The first subquery makes the engine hash b.
		query := "SELECT (SELECT count(b.n) FROM a LEFT JOIN b ON b.key = a.n) || ' ' || (SELECT group_concat(pair ORDER BY pair) FROM " +
			"(SELECT concat_ws(':', hex(a.key), a.n, hex(b.key), b.n) AS pair FROM a " + join + "))"
		var want string
		check(t, db.QueryRow(query).Scan(&want))
		got, err := f.run(t.Context(), sqlquery.Query{SQL: query})
		if check(t, err); string(got.Rows) != `[["`+want+`"]]` {
			t.Errorf("%s:\n got %s\nwant %s", join, got.Rows, want)
		}
	}
}
