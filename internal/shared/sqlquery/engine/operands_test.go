package engine

import (
	"strings"
	"testing"
)

func FuzzOriginsAreNamedInTheQuery(f *testing.F) {
	f.Add(`SELECT a.x ->> '$.y' AS z, min(z) m, b AS c, c AS b FROM a WHERE (z) COLLATE d > -1 ORDER BY 2, 9e99, b`)
	f.Add(`as > . collate < 1 ( json_extract(,) < ' )) /*`)
	f.Fuzz(func(t *testing.T, sql string) {
		for from := range comparedOrigins(sql) {
			if !strings.Contains(sql+strings.ToLower(sql), from.name) {
				t.Errorf("%q is not in %q", from.name, sql)
			}
		}
	})
}
