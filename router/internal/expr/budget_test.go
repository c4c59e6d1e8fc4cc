package expr

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/capped"
)

func TestHostileExpressionsStayWithinLimits(t *testing.T) {
	if !capped.Run(t, 384<<20) {
		return
	}
	r := strings.Repeat
	input := fmt.Sprintf(`{"s":%q,"l":[%s1],"re":%q,"fold":%q,"n":%s,"long":%s,"e":1e999999999}`, r("a", 55000), r("1,", 5000),
		"("+r("a", 3000)+"){1000}", "(?i)"+r("[B-\U0001E942]", 2000), r("9", 4000), r("9", 100000))
	shared := "[1]" + r(".map(x, [x, x])", 60)
	for name, c := range map[string]struct{ source, want string }{
		"replace":         {`value.s.replace("a", value.s)`, "cost limit"},
		"replace empty":   {`value.s.replace("", value.s, -1) == "" || true`, "cost limit"},
		"join":            {`value.s.split("").join(value.s)`, "cost limit"},
		"split":           {`size(value.l.map(x, value.s.split("")))`, "cost limit"},
		"concatenate":     {"[value.s]" + r(".map(x, x + x)", 40) + "[0]", "cost limit"},
		"double a list":   {"2 in [value.l]" + r(".map(x, x + x)", 40) + "[0]", "cost limit"},
		"quote":           {r("strings.quote(", 40) + "key" + r(")", 40), "cost limit"},
		"format":          {`"%s".format([` + shared + `])`, "cost limit"},
		"precision":       {`(key + "%.999999999f").format([1.0])`, "precision"},
		"equality":        {shared + " == " + shared, "cost limit"},
		"list as key":     {"value[" + shared + "]", "cannot be an index"},
		"in a map":        {shared + " in value", "false"},
		"conversion":      {"string(dyn(" + shared + "))", "no such overload"},
		"search":          {`(value.s + value.s).indexOf(value.s + "b")`, "cost limit"},
		"empty loops":     {"size(value.l.map(x, value.l.filter(y, false)))", "cost limit"},
		"large pattern":   {"key.matches(value.re)", "limit of 20000"},
		"folded pattern":  {"key.matches(value.fold)", "limit of 20000"},
		"literal pattern": {`key.matches("(` + r("a", 3000) + `){1000}")`, "limit of 20000"},
		"slow match":      {`value.s.matches("(a?a?){1000}b")`, "cost limit"},
		"squares":         {"[value.n]" + r(".map(x, x * x)", 40) + "[0]", "the limit is 4096"},
		"long number":     {"value.long", "the limit is 4096"},
		"exponent":        {"value.e > value.n", "false"},
		"doubling type":   {"size([1]" + r(".map(x, {x: x})", 100) + ")", "the key of a map"},
		"optional type":   {"optional.of(1)" + r(".optMap(x, {x: x})", 100) + ".hasValue()", "the key of a map"},
		"deep type":       {"size(" + r("[", 200) + r("]", 200) + ")", "limit"},
		"type variables":  {"size([" + r("[],", 1300) + "[]])", "1301"},
		"long sum":        {"size([" + r(r("[]+", 100)+"[],", 13) + "[]])", "14"},
		"syntax errors":   {r("a?(b[{", 680), "error"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := keyOf(new(Scope), c.source, input, true); !strings.Contains(got, c.want) {
				t.Errorf("got %.600s, want %s", got, c.want)
			}
		})
	}
	expectKeys(t, nil, "["+r(`{"":1},`, 300000)+"1]", map[string]string{"size(value)": "!2 million elements"})
}
