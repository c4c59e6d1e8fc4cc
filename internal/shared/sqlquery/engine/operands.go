package engine

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file finds the values that a query compares or sorts. SQLite has no hook for a comparison and
// does not expose its syntax tree, so this reads the text, and matches names without their tables.
// Only warnings depend on it.

var (
	tokenSyntax = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?(?:\*/|$)|(?:'[^']*')+|(?:"[^"]*")+|` + "(?:`[^`]*`)+" +
		`|\[[^\]]*\]|\.?\d[\w.]*|[:@$?]?[\w[:^ascii:]]+|->>?|<<|>>|<>|[<>!=]=|\S`)
	lastMember = regexp.MustCompile(`^\$.*\."?([^."]+)"?$`)

	clauses     = strings.Fields("select from where group having window order partition limit union except intersect rows range groups")
	orderings   = strings.Fields("< <= > >= between")
	equalities  = strings.Fields("= == != <>")
	separators  = slices.Concat(clauses, orderings, equalities, strings.Fields(", ; all and as asc by case desc distinct else end in is join left nulls on or then when"))
	passThrough = []string{"", "coalesce", "ifnull", "nullif", "min", "max", "trim"}
)

// term is a token, or parentheses with the name of the function before them.
type term struct {
	text  string
	inner []operand // nil for a token
}

func (t term) is(words ...string) bool { return slices.Contains(words, strings.ToLower(t.text)) }

func (t term) name() string { return strings.Trim(t.text, "'\"`[]") }

// operand is the terms between two separators.
type operand struct {
	clause, after string // the last clause and separator before it
	terms         []term
}

func (o operand) collated() bool {
	return slices.ContainsFunc(o.terms, func(t term) bool { return t.is("collate") })
}

func (o operand) cast() bool { return len(o.terms) == 1 && o.terms[0].is("cast") }

func (o operand) number() (float64, bool) {
	if len(o.terms) == 0 || len(o.terms) > 2 {
		return 0, false
	}
	n, err := strconv.ParseFloat(o.terms[len(o.terms)-1].text, 64)
	return n, err == nil
}

// splitOperands reads tokens up to a closing parenthesis. SQLite has already limited the depth.
func splitOperands(tokens []string) (list []operand, rest []string) {
	var o operand
	for len(tokens) > 0 {
		t, last := term{text: tokens[0]}, len(o.terms)-1
		tokens = tokens[1:]
		switch {
		case t.is("not") || strings.HasPrefix(t.text, "--") || strings.HasPrefix(t.text, "/*"):
		case t.is(")"):
			return append(list, o), tokens
		case t.is(".") && last >= 0:
			o.terms = o.terms[:last]
		case t.is("("):
			if last < 0 || o.terms[last].inner != nil {
				o.terms = append(o.terms, term{})
			}
			o.terms[len(o.terms)-1].inner, tokens = splitOperands(tokens)
		case t.is(separators...):
			list = append(list, o)
			o = operand{clause: o.clause, after: strings.ToLower(t.text)}
			if t.is(clauses...) {
				o.clause = o.after
			}
		default:
			o.terms = append(o.terms, t)
		}
	}
	return append(list, o), nil
}

type originKind int

const (
	fromColumn originKind = iota
	fromMember            // of a JSON object
	fromDecimalFunction
)

// origin is where a compared value comes from.
type origin struct {
	kind originKind
	name string
}

// comparisons collects the compared expressions of a query.
type comparisons struct {
	compared [][]term
	aliases  map[string][][]term
	origins  map[origin]bool
}

// comparedOrigins returns the origins of the values that a valid query compares without saying how.
func comparedOrigins(sql string) map[origin]bool {
	c := comparisons{aliases: map[string][][]term{}, origins: map[origin]bool{}}
	list, _ := splitOperands(tokenSyntax.FindAllString(sql, -1))
	c.visit(list, false)
	for _, terms := range c.compared {
		c.trace(terms)
	}
	return c.origins
}

// visit takes the contents of one pair of parentheses. extreme is true for those of min and max.
func (c *comparisons) visit(list []operand, extreme bool) {
	var selected [][]term
	for i, o := range list {
		for _, t := range o.terms {
			c.visit(t.inner, t.is("min", "max"))
		}
		n, item := len(o.terms), slices.Contains([]string{"", "select", "distinct", "all", "by", ","}, o.after)
		switch position, _ := o.number(); {
		case n == 0:
		case o.after == "as":
			c.alias(o.terms[0], list[i-1].terms)
		case slices.Contains(orderings, o.after) || slices.Contains(equalities, o.after):
			c.compare(list[i-1], o.after, o)
			c.compare(o, o.after, list[i-1])
		case item && o.clause == "select":
			if n > 1 && !o.terms[n-2].is("->", "->>") && o.terms[n-1].inner == nil { // an alias without AS
				c.alias(o.terms[n-1], o.terms[:n-1])
			}
			selected = append(selected, o.terms)
		case item && o.clause == "order" && position >= 1 && position <= float64(len(selected)):
			c.compared = append(c.compared, selected[int(position)-1])
		case (item || o.after == "then" || o.after == "else") && (extreme || o.clause == "order"):
			c.compared = append(c.compared, o.terms)
		}
	}
}

func (c *comparisons) alias(name term, value []term) {
	key := strings.ToLower(name.name())
	c.aliases[key] = append(c.aliases[key], value)
}

func (c *comparisons) compare(o operand, operator string, other operand) {
	switch _, number := other.number(); {
	case number && o.collated(): // a collation applies only between texts
		c.compared = append(c.compared, o.terms[:max(len(o.terms)-2, 0)])
	case number || slices.Contains(orderings, operator) && !other.collated() && !other.cast():
		c.compared = append(c.compared, o.terms)
		if len(o.terms) == 1 && o.terms[0].inner == nil { // a column takes precedence over an alias
			c.origins[origin{fromColumn, strings.ToLower(o.terms[0].name())}] = true
		}
	}
}

// trace adds the origins of an expression. Arithmetic, CAST and COLLATE have none.
func (c *comparisons) trace(terms []term) {
	if len(terms) == 0 {
		return
	}
	first, n := terms[0], len(terms)
	switch {
	case n >= 3 && terms[1].is("->", "->>") && terms[n-2].is("->", "->>"):
		if !slices.ContainsFunc(terms, func(t term) bool { return t.is("+", "-", "*", "/", "%") }) {
			c.member(terms[n-1])
		}
	case n > 1 && !terms[1].is("over", "filter"), strings.HasPrefix(first.text, "'"):
	case first.inner == nil:
		name := strings.ToLower(first.name())
		values := c.aliases[name]
		if values == nil {
			c.origins[origin{fromColumn, name}] = true
		}
		c.aliases[name] = nil // in its own value, the name is a column
		for _, value := range values {
			c.trace(value)
		}
		c.aliases[name] = [][]term{} // traced
	case first.is("json_extract") && len(first.inner) == 2 && len(first.inner[1].terms) == 1:
		c.member(first.inner[1].terms[0])
	case first.is("decimal_sum", "decimal_add", "decimal_sub", "decimal_mul"):
		c.origins[origin{fromDecimalFunction, first.text}] = true
	case first.is(passThrough...):
		for _, o := range first.inner {
			if (o.clause == "" || o.clause == "select") && (o.after == o.clause || o.after == ",") {
				c.trace(o.terms)
			}
		}
	}
}

func (c *comparisons) member(path term) {
	c.origins[origin{fromMember, lastMember.ReplaceAllString(strings.Trim(path.text, "'"), "$1")}] = true
}
