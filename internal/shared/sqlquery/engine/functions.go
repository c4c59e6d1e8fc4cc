package engine

import (
	"fmt"
	"regexp"
	"strconv"

	"modernc.org/libc"
	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/base/regexcost"
)

// function is an SQL function that SQLite's core lacks. It is either a scalar function of two
// arguments, or an aggregate of one. A result is nil, an int, a float64 or a string.
type function struct {
	name      string
	scalar    func(a, b string) (any, error)
	aggregate func() accumulator
	rowBytes  int64 // memory that the aggregate needs for each value, with room to grow
}

var functions = []function{
	{name: "decimal_add", scalar: onDecimals(func(x, y *decimal) any { return x.add(y).String() })},
	{name: "decimal_sub", scalar: onDecimals(func(x, y *decimal) any { return x.subtract(y).String() })},
	{name: "decimal_mul", scalar: onDecimals(func(x, y *decimal) any { return x.multiply(y).String() })},
	{name: "decimal_cmp", scalar: onDecimals(func(x, y *decimal) any { return x.value.Cmp(&y.value) })},
	{name: "regexp", scalar: patternCache{}.match},
	{name: "decimal_sum", aggregate: func() accumulator { return new(decimalSum) }},
	{name: "stddev", aggregate: func() accumulator { return new(deviation) }},
	{name: "median", aggregate: func() accumulator { return new(median) }, rowBytes: 24},
}

func onDecimals(f func(x, y *decimal) any) func(a, b string) (any, error) {
	return func(a, b string) (any, error) {
		x, err := parseDecimal(a)
		if err != nil {
			return nil, err
		}
		y, err := parseDecimal(b)
		if err != nil {
			return nil, err
		}
		return f(x, y), nil
	}
}

// patternCache holds up to maxPatterns compiled regular expressions.
type patternCache map[string]*regexp.Regexp

const maxPatterns = 16

func (c patternCache) match(pattern, text string) (any, error) {
	if c[pattern] == nil {
		if len(c) >= maxPatterns {
			clear(c)
		}
		_, err := regexcost.Of(pattern)
		if err == nil {
			c[pattern], err = regexp.Compile(pattern)
		}
		if err != nil {
			return nil, err
		}
	}
	if c[pattern].MatchString(text) {
		return 1, nil
	}
	return 0, nil
}

// registerFunctions adds the functions, each with its index as user data, and the collation "decimal".
func registerFunctions(d *database) error {
	const flags = sqlite.SQLITE_UTF8 | sqlite.SQLITE_DETERMINISTIC
	code := sqlite.Xsqlite3_create_collation(d.tls, d.db, d.text("decimal"), sqlite.SQLITE_UTF8, 0, callback(collateDecimals))
	for i, f := range functions {
		if f.scalar != nil {
			code |= sqlite.Xsqlite3_create_function(d.tls, d.db, d.text(f.name), 2, flags, uintptr(i), callback(callScalar), 0, 0)
		} else {
			code |= sqlite.Xsqlite3_create_window_function(d.tls, d.db, d.text(f.name), 1, flags, uintptr(i),
				callback(addToGroup), callback(finishGroup), callback(groupResult), callback(removeFromGroup), 0)
		}
	}
	if code != sqlite.SQLITE_OK {
		return d.failure(code)
	}
	return nil
}

func collateDecimals(_ *libc.TLS, _ uintptr, sizeA int32, a uintptr, sizeB int32, b uintptr) int32 {
	return int32(compareDecimals(string(view[byte](a, sizeA)), string(view[byte](b, sizeB))))
}

// textOf returns an argument as text, or false for NULL. A REAL gets the fewest digits that identify
// it, so the JSON number 0.1 is exactly 0.1.
func textOf(tls *libc.TLS, value uintptr) (string, bool) {
	switch sqlite.Xsqlite3_value_type(tls, value) {
	case sqlite.SQLITE_NULL:
		return "", false
	case sqlite.SQLITE_FLOAT:
		return strconv.FormatFloat(sqlite.Xsqlite3_value_double(tls, value), 'f', -1, 64), true
	}
	return string(view[byte](sqlite.Xsqlite3_value_text(tls, value), sqlite.Xsqlite3_value_bytes(tls, value))), true
}

func functionOf(tls *libc.TLS, call uintptr) *function {
	return &functions[sqlite.Xsqlite3_user_data(tls, call)]
}

func setResult(tls *libc.TLS, call uintptr, result any, err error) {
	if err != nil {
		sqlite.Xsqlite3_result_error(tls, call, current.text(fmt.Sprintf("%s: %v", functionOf(tls, call).name, err)), -1)
		return
	}
	switch result := result.(type) {
	case int:
		sqlite.Xsqlite3_result_int64(tls, call, int64(result))
	case float64:
		sqlite.Xsqlite3_result_double(tls, call, result)
	case string:
		sqlite.Xsqlite3_result_text(tls, call, current.text(result), -1, callback(libc.Xfree))
	}
}

func callScalar(tls *libc.TLS, call uintptr, argc int32, argv uintptr) {
	args := view[uintptr](argv, argc)
	a, hasA := textOf(tls, args[0])
	b, hasB := textOf(tls, args[1])
	if hasA && hasB {
		result, err := functionOf(tls, call).scalar(a, b)
		setResult(tls, call, result, err)
	}
}

// groups holds the aggregates in progress.
type groups struct {
	byContext map[uintptr]*group // by the address of SQLite's aggregate context
	bytes     int64
}

type group struct {
	accumulator
	values int64
}

func addToGroup(tls *libc.TLS, call uintptr, _ int32, argv uintptr) {
	changeGroup(tls, call, argv, 1, accumulator.add)
}

func removeFromGroup(tls *libc.TLS, call uintptr, _ int32, argv uintptr) {
	changeGroup(tls, call, argv, -1, accumulator.remove)
}

func changeGroup(tls *libc.TLS, call, argv uintptr, values int64, change func(accumulator, *decimal)) {
	text, present := textOf(tls, *at[uintptr](argv))
	if !present {
		return
	}
	x, err := parseDecimal(text)
	if err != nil {
		setResult(tls, call, nil, err)
		return
	}
	all, f, context := &current.groups, functionOf(tls, call), sqlite.Xsqlite3_aggregate_context(tls, call, 1)
	if context == 0 || all.bytes+sqlite.Xsqlite3_memory_used(tls) > current.memory {
		sqlite.Xsqlite3_result_error_nomem(tls, call)
		return
	}
	g := all.byContext[context]
	if g == nil {
		g = &group{accumulator: f.aggregate()}
		all.byContext[context] = g
	}
	change(g.accumulator, x)
	g.values += values
	all.bytes += values * f.rowBytes
}

func groupResult(tls *libc.TLS, call uintptr) {
	if g := current.groups.byContext[sqlite.Xsqlite3_aggregate_context(tls, call, 0)]; g != nil && g.values > 0 {
		setResult(tls, call, g.result(g.values), nil)
	}
}

func finishGroup(tls *libc.TLS, call uintptr) {
	groupResult(tls, call)
	all, context := &current.groups, sqlite.Xsqlite3_aggregate_context(tls, call, 0)
	if g := all.byContext[context]; g != nil {
		all.bytes -= g.values * functionOf(tls, call).rowBytes
		delete(all.byContext, context)
	}
}
