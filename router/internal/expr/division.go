package expr

import (
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
)

// DependsOnTypes reports whether the result can depend on whether a whole number is an integer or
// a double. e may be nil.
func (e *Expr) DependsOnTypes() (depends bool) {
	if e != nil {
		ast.PostOrderVisit(e.tree, ast.NewExprVisitor(func(node ast.Expr) {
			name := node.AsCall().FunctionName()
			depends = depends || name == operators.Divide || name == overloads.TypeConvertType
		}))
	}
	return depends
}

// DividedColumn returns a number column that the expression divides as a double, although nothing
// in its text asks for that. It returns "" if there is none. e may be nil.
func (e *Expr) DividedColumn() (column string) {
	if e == nil || !e.scope.Type.table() || e.buckets && !e.condition {
		return ""
	}
	truncated := map[int64]bool{e.tree.ID(): true} // a key or time drops the fraction
	ast.PreOrderVisit(e.tree, ast.NewExprVisitor(func(node ast.Expr) {
		switch call := node.AsCall(); call.FunctionName() {
		case overloads.TypeConvertInt, overloads.TypeConvertUint:
			truncated[call.Args()[0].ID()] = true
		case operators.Divide:
			all := terms(node)
			if truncated[node.ID()] || slices.ContainsFunc(all, spellsDouble) {
				return
			}
			for _, term := range all {
				if path := fieldPath(term); column == "" && len(path) == 2 && path[0] == "value" && e.scope.Type.at(path[1]).double() {
					column = path[1]
				}
			}
		}
	}))
	return column
}

// terms returns the operands of nested arithmetic.
func terms(e ast.Expr) (all []ast.Expr) {
	call := e.AsCall()
	if call.FunctionName() != operators.Negate && !slices.Contains(arithmeticOperators, call.FunctionName()) {
		return []ast.Expr{e}
	}
	for _, arg := range call.Args() {
		all = append(all, terms(arg)...)
	}
	return all
}

func spellsDouble(e ast.Expr) bool {
	_, literal := e.AsLiteral().(types.Double)
	return literal || e.AsCall().FunctionName() == overloads.TypeConvertDouble
}
