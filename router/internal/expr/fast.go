package expr

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// node evaluates part of an expression on the current record. It returns the zero value to decline.
// BenchmarkEval compares it with cel-go.
type node func() value

// compile returns the fast path for e, or nil if there is none.
func (s *Scope) compile(e ast.Expr) node {
	if e.Kind() == ast.SelectKind && e.AsSelect().IsTestOnly() {
		return s.compileHas(e.AsSelect())
	}
	if path := fieldPath(e); path != nil {
		return s.compilePath(path)
	}
	switch e.Kind() {
	case ast.LiteralKind:
		if v := fromCEL(e.AsLiteral()); v.kind <= text {
			return func() value { return v }
		}
	case ast.CallKind:
		return s.compileCall(e.AsCall())
	}
	return nil
}

// fieldPath returns the variable and field names of an expression such as value.a["b"], or nil.
func fieldPath(e ast.Expr) []string {
	var parent []string
	var name string
	switch {
	case e.Kind() == ast.IdentKind:
		return []string{e.AsIdent()}
	case e.Kind() == ast.SelectKind && !e.AsSelect().IsTestOnly():
		parent, name = fieldPath(e.AsSelect().Operand()), e.AsSelect().FieldName()
	case e.Kind() == ast.CallKind && e.AsCall().FunctionName() == operators.Index:
		args := e.AsCall().Args()
		if index, ok := args[1].AsLiteral().(types.String); ok {
			parent, name = fieldPath(args[0]), string(index)
		}
	}
	if parent == nil {
		return nil
	}
	return append(parent, name)
}

func (s *Scope) compilePath(path []string) node {
	switch variable, fields := path[0], path[1:]; {
	case variable == "value" && !s.Text:
		field := s.picker.Add(fields)
		return func() value {
			if s.Type != nil && s.Type.at(fields...).double() {
				return asDouble(fromJSON(field.JSON))
			}
			return fromJSON(field.JSON)
		}
	case variable == "value" && len(fields) == 0:
		return func() value { return value{kind: text, s: view(s.record.Value)} }
	case variable == "key" && len(fields) == 0:
		return func() value { return value{kind: text, s: view(s.record.Key)} }
	case variable == "headers" && len(fields) == 1:
		return func() value { return s.header(fields[0]) }
	}
	return nil
}

func (s *Scope) header(name string) value {
	for _, h := range slices.Backward(s.record.Headers) {
		if h.Key == name {
			return value{kind: text, s: view(h.Value)}
		}
	}
	return value{}
}

func (s *Scope) compileHas(e ast.SelectExpr) node {
	path, name := fieldPath(e.Operand()), e.FieldName()
	if len(path) == 1 && path[0] == "headers" {
		return func() value { return fromBool(s.header(name).kind == text) }
	}
	if path == nil || path[0] != "value" || s.Text {
		return nil
	}
	parent, field := s.picker.Add(path[1:]), s.picker.Add(append(path[1:], name))
	return func() value {
		if parent.JSON == nil || parent.JSON[0] != '{' {
			return value{}
		}
		return fromBool(field.JSON != nil)
	}
}

func (s *Scope) compileCall(call ast.CallExpr) node {
	name, operands := call.FunctionName(), call.Args()
	switch {
	case call.IsMemberFunction():
		operands = append([]ast.Expr{call.Target()}, operands...)
	case name == operators.In && operands[1].Kind() != ast.ListKind:
		return nil
	case name == operators.In:
		operands = append([]ast.Expr{operands[0]}, operands[1].AsList().Elements()...)
	}
	args := make([]node, len(operands))
	for i, operand := range operands {
		if args[i] = s.compile(operand); args[i] == nil {
			return nil
		}
	}
	constant := func(b bool) node { return func() value { return fromBool(b) } }
	switch name {
	case operators.Conditional:
		return choose(args[0], args[1], args[2])
	case operators.LogicalNot:
		return choose(args[0], constant(false), constant(true))
	case operators.LogicalAnd:
		return choose(args[0], only(boolean, args[1]), constant(false))
	case operators.LogicalOr:
		return choose(args[0], constant(true), only(boolean, args[1]))
	case operators.In:
		return member(args[0], args[1:])
	case operators.Add:
		return func() value { return s.add(args[0](), args[1]()) }
	case "string":
		return func() value { return s.toString(args[0]()) }
	case "int":
		return func() value { return toInt(args[0]()) }
	case "lowerAscii", "upperAscii", "trim", "substring", "replace", "indexOf", "size", "matches", "timestamp":
		return s.library(name, args, operands[len(operands)-1].Kind() == ast.LiteralKind)
	}
	if apply := binaryOperators[name]; apply != nil && len(args) == 2 {
		return func() value { return apply(args[0](), args[1]()) }
	}
	return nil
}

// library calls cel-go's implementation of a function on strings and integers, without the
// interpreter. literal reports whether the last argument is a constant.
func (s *Scope) library(name string, args []node, literal bool) node {
	env, _ := environment() // Compile has checked the error
	site := &callSite{function: name, binding: env.bindings[name], budget: &s.budget, literal: literal}
	converted := make([]ref.Val, len(args))
	return func() value {
		defer func() {
			clear(converted)
			_ = recover() // the budget is spent, which the interpreter reports
		}()
		for i, arg := range args {
			switch v := arg(); v.kind {
			case text:
				converted[i] = types.String(v.s)
			case integer:
				converted[i] = types.Int(v.n)
			default:
				return value{}
			}
		}
		return fromCEL(site.call(converted...))
	}
}

func choose(condition, yes, no node) node {
	return func() value {
		switch c := condition(); {
		case c.kind != boolean:
			return value{}
		case c.n != 0:
			return yes()
		}
		return no()
	}
}

func only(k kind, n node) node {
	return func() value {
		if v := n(); v.kind == k {
			return v
		}
		return value{}
	}
}

func member(element node, list []node) node {
	return func() (found value) {
		v := element()
		for _, candidate := range list {
			c := candidate()
			order, ok := compare(v, c)
			if !ok {
				return value{}
			}
			found = fromBool(found.n != 0 || order == 0)
		}
		return found
	}
}

var binaryOperators = map[string]func(a, b value) value{
	operators.Equals:        equality(true),
	operators.NotEquals:     equality(false),
	operators.Less:          ordering(-1, -1),
	operators.LessEquals:    ordering(-1, 0),
	operators.Greater:       ordering(1, 1),
	operators.GreaterEquals: ordering(0, 1),
	operators.Subtract:      arithmetic(operators.Subtract, func(a, b int64) (int64, bool) { return a - b, (a-b < a) == (b > 0) }),
	operators.Multiply:      arithmetic(operators.Multiply, func(a, b int64) (int64, bool) { return a * b, b > 0 && a*b/b == a }),
	operators.Divide:        arithmetic(operators.Divide, func(a, b int64) (int64, bool) { return a / max(b, 1), b > 0 }),
	operators.Modulo:        arithmetic(operators.Modulo, func(a, b int64) (int64, bool) { return a % max(b, 1), b > 0 }),
	"startsWith":            textTest(strings.HasPrefix),
	"endsWith":              textTest(strings.HasSuffix),
	"contains":              textTest(strings.Contains),
}

func compare(a, b value) (order int, ok bool) {
	switch {
	case a.kind == b.kind && (a.kind == integer || a.kind == boolean):
		return cmp.Compare(a.n, b.n), true
	case a.kind == text && b.kind == text:
		return strings.Compare(a.s, b.s), true
	}
	return cmp.Compare(a.float(), b.float()), a.small() && b.small()
}

func equality(want bool) func(a, b value) value {
	return func(a, b value) value {
		if order, ok := compare(a, b); ok {
			return fromBool((order == 0) == want)
		}
		if min(a.kind, b.kind) == null {
			return fromBool((a.kind == b.kind) == want)
		}
		return value{}
	}
}

func ordering(low, high int) func(a, b value) value {
	return func(a, b value) value {
		if order, ok := compare(a, b); ok {
			return fromBool(low <= order && order <= high)
		}
		return value{}
	}
}

func arithmetic(operator string, apply func(a, b int64) (n int64, ok bool)) func(a, b value) value {
	return func(a, b value) value {
		if n, ok := apply(a.n, b.n); ok && a.kind == integer && b.kind == integer {
			return value{kind: integer, n: n}
		}
		return doubleArithmetic(operator, a, b)
	}
}

func doubleArithmetic(operator string, a, b value) value {
	if a.small() && b.small() && (a.kind == double || b.kind == double) {
		if v := fromFloat(calculateFloat(operator, a.float(), b.float())); v.small() {
			return v
		}
	}
	return value{}
}

func textTest(test func(s, part string) bool) func(a, b value) value {
	return func(a, b value) value {
		if a.kind != text || b.kind != text {
			return value{}
		}
		return fromBool(test(a.s, b.s))
	}
}

// maxScratchBytes leaves long concatenations to cel-go, which limits their cost.
const maxScratchBytes = 64 << 10

func (s *Scope) add(a, b value) value {
	switch start, sum := len(s.scratch), a.n+b.n; {
	case a.kind == integer && b.kind == integer && (sum > a.n) == (b.n > 0):
		return value{kind: integer, n: sum}
	case a.kind == text && b.kind == text && start+len(a.s)+len(b.s) <= maxScratchBytes:
		s.scratch = append(append(s.scratch, a.s...), b.s...)
		return value{kind: text, s: view(s.scratch[start:])}
	}
	return doubleArithmetic(operators.Add, a, b)
}

func (s *Scope) toString(v value) value {
	switch start := len(s.scratch); v.kind {
	case text:
		return v
	case integer:
		s.scratch = strconv.AppendInt(s.scratch, v.n, 10)
		return value{kind: text, s: view(s.scratch[start:])}
	}
	return value{}
}

func toInt(v value) value {
	switch v.kind {
	case integer:
		return v
	case text:
		return parseInt(v.s)
	}
	return value{}
}
