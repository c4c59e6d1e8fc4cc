package constflow

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
)

// Result is one combination of values.
type Result struct {
	Position token.Position   // where the first value is written
	Values   []constant.Value // nil for a value that is not a constant
}

// Trace returns the values that fields of a struct get together, wherever the first field is set.
// name is that of the struct's type, or of a slice of such structs.
//
// A value that is a variable is replaced by each value that the variable gets anywhere, whatever
// the order of statements. Variables that one call, assignment or literal sets are replaced
// together, so each call of a constructor is one result.
func (p *Program) Trace(importPath, name string, fields ...string) (results []Result) {
	pkg := p.check(importPath)
	named := pkg.Scope().Lookup(name)
	if named == nil {
		return nil
	}
	typ := named.Type()
	if slice, ok := typ.(*types.Slice); ok {
		typ = slice.Elem()
	}
	vars := make([]*types.Var, len(fields))
	for i, field := range fields {
		object, _, _ := types.LookupFieldOrMethod(typ, false, pkg, field)
		vars[i], _ = object.(*types.Var)
	}
	for _, b := range p.bindings[vars[0]] {
		terms := make([]term, len(vars))
		for i, v := range vars {
			terms[i].expr = b.values[v]
		}
		results = append(results, p.expand(b.pos, terms, nil)...)
	}
	return results
}

// TraceAttribute returns the values that follow key in the arguments of functions outside the
// program, such as those of log/slog.
func (p *Program) TraceAttribute(key string) (results []Result) {
	for _, call := range p.external {
		for i := 1; i < len(call.Args); i++ {
			if c := p.constant(call.Args[i-1]); c != nil && c.Kind() == constant.String && constant.StringVal(c) == key {
				results = append(results, p.expand(call.Pos(), []term{{expr: call.Args[i]}}, nil)...)
			}
		}
	}
	return results
}

// term is an expression, or the element that it selects in a literal array or map.
type term struct {
	expr  ast.Expr // nil if unknown
	table *ast.CompositeLit
}

// expand replaces variables until none is left. through lists those that were replaced on the way.
func (p *Program) expand(pos token.Pos, terms []term, through []*types.Var) (results []Result) {
	for i := range terms {
		terms[i] = p.indexed(terms[i])
	}
	if terms[0].expr != nil {
		pos = terms[0].expr.Pos()
	}
	v := p.next(terms)
	if v == nil {
		result := Result{Position: p.set.Position(pos)}
		for _, t := range terms {
			result.Values = append(result.Values, p.value(t))
		}
		return []Result{result}
	}
	if slices.Contains(through, v) {
		return nil // a cycle adds no value
	}
	for _, b := range p.bindings[v] {
		replaced := slices.Clone(terms)
		for i := range replaced {
			if value, ok := b.values[p.variable(replaced[i].expr)]; ok {
				replaced[i].expr = value
			}
		}
		results = append(results, p.expand(pos, replaced, append(slices.Clip(through), v))...)
	}
	return results
}

// next returns the variable to replace, or nil. Local variables come first, because they may
// depend on parameters, which must be replaced together.
func (p *Program) next(terms []term) (first *types.Var) {
	for _, t := range terms {
		switch v := p.variable(t.expr); {
		case len(p.bindings[v]) == 0:
		case v.Kind() == types.LocalVar:
			return v
		case first == nil:
			first = v
		}
	}
	return first
}

// indexed turns table[key] into a term for the key, if the table is a literal.
func (p *Program) indexed(t term) term {
	if index, ok := t.expr.(*ast.IndexExpr); ok && t.table == nil {
		if v := p.variable(index.X); len(p.bindings[v]) == 1 {
			if table, ok := p.bindings[v][0].values[v].(*ast.CompositeLit); ok {
				return term{index.Index, table}
			}
		}
	}
	return t
}

func (p *Program) value(t term) constant.Value {
	c := p.constant(t.expr)
	if c == nil || t.table == nil {
		return c
	}
	for _, element := range t.table.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			if key := p.constant(pair.Key); key != nil && constant.Compare(key, token.EQL, c) {
				return p.constant(pair.Value)
			}
		}
	}
	return nil
}

func (p *Program) constant(e ast.Expr) constant.Value { return p.info.Types[e].Value }
