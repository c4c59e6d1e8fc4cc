package engine

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// amountSyntax excludes codes such as 007, +44 and 1e5.
var amountSyntax = regexp.MustCompile(`^-?(?:0|[1-9]\d*)(?:\.\d+)?$`)

// textOrder warns if a query compares text that looks like numbers. It does not convert that text,
// because only the author knows whether "1.10" is an amount or a version.
type textOrder struct {
	members  [][]byte // quoted names of compared JSON members that have caused no warning yet
	warnings []string // sorted
}

func newTextOrder(sql string, tables []*table) *textOrder {
	o, origins := &textOrder{}, comparedOrigins(sql)
	for from := range origins {
		switch from.kind {
		case fromMember:
			o.members = append(o.members, []byte(`"`+from.name+`"`))
		case fromDecimalFunction:
			o.warn(from.name + " returns text")
		}
	}
	for _, t := range tables {
		for _, c := range t.Columns {
			key := c.Name == sqlquery.KeyColumn || c.Name == "map_key" // paging relies on their text order
			t.ordered = append(t.ordered, !key && origins[origin{fromColumn, strings.ToLower(c.Name)}])
		}
	}
	return o
}

func (o *textOrder) warn(cause string) {
	o.warnings = append(o.warnings, "the result may be wrong: "+cause+", which the query compares as text, not by value; "+
		"write CAST(x AS REAL), decimal_cmp(x, 100) > 0 or ORDER BY x COLLATE decimal, or x COLLATE binary if you mean text")
	slices.Sort(o.warnings)
}

// observe takes each text that the query reads from a table.
func (o *textOrder) observe(t *table, column int, text []byte) {
	if t.ordered[column] && amountSyntax.Match(text) {
		t.ordered[column] = false
		o.warn(fmt.Sprintf("column %q of %q has strings such as %.40q", t.Columns[column].Name, t.Name, text))
	}
	for i, name := range slices.Backward(o.members) {
		if amount := findAmount(text, name); amount != nil {
			o.members = slices.Delete(o.members, i, i+1)
			o.warn(fmt.Sprintf("JSON member %.80q has strings such as %.40q", name[1:len(name)-1], amount))
		}
	}
}

// findAmount returns a string of amountSyntax that a member of this name has at any depth, or nil.
func findAmount(document, name []byte) []byte {
	for len(document) > 0 {
		_, document, _ = bytes.Cut(document, name)
		if value, quoted := bytes.CutPrefix(bytes.TrimLeft(document, ": \t\r\n"), []byte(`"`)); quoted {
			if value, _, _ = bytes.Cut(value, []byte(`"`)); amountSyntax.Match(value) {
				return value
			}
		}
	}
	return nil
}
