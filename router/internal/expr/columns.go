package expr

import (
	"fmt"
	"maps"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/weir-run/weir/functions"
)

// Columns returns the type of a topic's values if they are CSV rows or the fields of stream
// entries, and otherwise nil.
func Columns(in *functions.Ingress, topic *functions.IngressTopic) *Type {
	t := &Type{Fields: map[string]*Type{}, Elem: &Type{column: functions.ColumnString}}
	switch {
	case in.File != nil && topic.Format == functions.FormatCSV:
		for name, column := range in.File.Columns {
			double := column == functions.ColumnNumber
			if column == functions.ColumnInteger {
				column = functions.ColumnNumber
			}
			t.Fields[name] = &Type{Double: double, column: column}
		}
		return t
	case in.Redis != nil && in.Redis.ValueField == "" && (topic.Format == "" || topic.Format == functions.FormatJSON):
		return t
	}
	return nil
}

func (t *Type) table() bool { return t != nil && t.Elem != nil && t.Elem.column != "" }

// setType changes the type of the current record, and returns the previous one.
func (s *Scope) setType(t *Type) (previous *Type) {
	previous, s.Type, s.variables = s.Type, t, nil
	return previous
}

// dividesIntoBuckets reports whether an expression divides by an integer literal and has no other
// use for a fraction, like value.age / 10 * 10. As a key or an event time, it treats whole cells
// as integers, because the keys of existing state depend on that.
func dividesIntoBuckets(root ast.Expr) bool {
	divides, fractional := false, false
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(node ast.Expr) {
		switch call := node.AsCall(); call.FunctionName() {
		case operators.Divide:
			_, literal := call.Args()[1].AsLiteral().(types.Int)
			divides, fractional = true, fractional || !literal
		case operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
			fractional = fractional || slices.ContainsFunc(call.Args(), func(e ast.Expr) bool { return e.AsCall().FunctionName() == operators.Divide })
		}
	}))
	return divides && !fractional
}

// CheckColumns returns an error if the expression compares a column only with literals of other
// types, which no row can match. e may be nil.
func (e *Expr) CheckColumns() error {
	if e == nil || !e.scope.Type.table() {
		return nil
	}
	compared := map[string][]string{} // the types of literals, by column
	note := func(field, literal ast.Expr) {
		if path, kind := fieldPath(field), literalColumn(literal); len(path) == 2 && path[0] == "value" && kind != "" {
			compared[path[1]] = append(compared[path[1]], kind)
		}
	}
	ast.PostOrderVisit(e.tree, ast.NewExprVisitor(func(node ast.Expr) {
		switch args := node.AsCall().Args(); node.AsCall().FunctionName() {
		case operators.Equals, operators.NotEquals, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
			note(args[0], args[1])
			note(args[1], args[0])
		case operators.In:
			for _, element := range args[1].AsList().Elements() {
				note(args[0], element)
			}
		}
	}))
	for _, name := range slices.Sorted(maps.Keys(compared)) {
		if column := e.scope.Type.at(name).column; !slices.Contains(compared[name], column) {
			return fmt.Errorf("%.80q is always a %s, but is compared with a %s", name, column, compared[name][0])
		}
	}
	return nil
}

// RejectsAllRows reports whether a condition requires a comparison that the type of its column rules
// out. e may be nil.
func (e *Expr) RejectsAllRows() bool {
	return e != nil && e.condition && e.scope.Type.table() && e.scope.Type.neverTrue(e.tree)
}

func (t *Type) neverTrue(e ast.Expr) bool {
	mismatched := func(field, literal ast.Expr) bool {
		path, kind := fieldPath(field), literalColumn(literal)
		return len(path) == 2 && path[0] == "value" && kind != "" && kind != t.at(path[1]).column
	}
	switch args := e.AsCall().Args(); e.AsCall().FunctionName() {
	case operators.LogicalAnd:
		return t.neverTrue(args[0]) || t.neverTrue(args[1])
	case operators.LogicalOr:
		return t.neverTrue(args[0]) && t.neverTrue(args[1])
	case operators.Equals, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
		return mismatched(args[0], args[1]) || mismatched(args[1], args[0])
	case operators.In:
		return args[1].Kind() == ast.ListKind &&
			!slices.ContainsFunc(args[1].AsList().Elements(), func(element ast.Expr) bool { return !mismatched(args[0], element) })
	}
	return false
}

// literalColumn returns the type of column that a literal fits, or "".
func literalColumn(e ast.Expr) string {
	switch e.AsLiteral().(type) {
	case types.String:
		return functions.ColumnString
	case types.Int, types.Uint, types.Double:
		return functions.ColumnNumber
	case types.Bool:
		return functions.ColumnBoolean
	}
	return ""
}
