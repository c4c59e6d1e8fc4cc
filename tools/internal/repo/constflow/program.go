// Package constflow finds the constants that reach a place in Go source, through the parameters,
// variables and fields on the way. See [Program.Trace].
//
// It type-checks only the files that it is given, so it compiles nothing. Other packages are
// unknown to it, except for the status constants of net/http.
package constflow

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"net/http"
	"path"
	"strings"
)

// Program is a set of packages, indexed by where each variable gets its values.
type Program struct {
	set      *token.FileSet
	files    map[string][]*ast.File // by import path
	packages map[string]*types.Package
	info     *types.Info
	bindings map[*types.Var][]binding
	methods  map[string][]*types.Func // by name
	external []*ast.CallExpr          // calls of built-in functions and of unknown packages
}

// binding holds the values that one call, assignment or struct literal gives to variables.
type binding struct {
	pos    token.Pos
	values map[*types.Var]ast.Expr
}

// Load indexes packages, given by import path. All files must be in set.
func Load(set *token.FileSet, packages map[string][]*ast.File) *Program {
	p := &Program{
		set: set, files: packages, packages: map[string]*types.Package{"net/http": httpStatuses()},
		bindings: map[*types.Var][]binding{}, methods: map[string][]*types.Func{},
		info: &types.Info{
			Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{},
		},
	}
	for importPath := range packages {
		p.check(importPath)
	}
	for _, object := range p.info.Defs {
		if f, ok := object.(*types.Func); ok && f.Signature().Recv() != nil {
			p.methods[f.Name()] = append(p.methods[f.Name()], f)
		}
	}
	var calls []*ast.CallExpr
	for _, files := range packages {
		for _, file := range files {
			for node := range ast.Preorder(file) {
				if call, ok := node.(*ast.CallExpr); ok {
					calls = append(calls, call)
				}
				p.bindAssignment(node)
			}
		}
	}
	for _, call := range calls { // last, because the callee may be a variable
		p.bindCall(call)
	}
	return p
}

type importer func(string) *types.Package

func (i importer) Import(importPath string) (*types.Package, error) { return i(importPath), nil }

// check ignores type errors, which every use of an unknown package causes.
func (p *Program) check(importPath string) *types.Package {
	if p.packages[importPath] == nil {
		pkg := types.NewPackage(importPath, "")
		if p.files[importPath] == nil {
			pkg.SetName(path.Base(importPath))
		}
		p.packages[importPath] = pkg
		config := types.Config{Importer: importer(p.check), Error: func(error) {}}
		_ = types.NewChecker(&config, p.set, pkg, p.info).Files(p.files[importPath])
		pkg.MarkComplete()
	}
	return p.packages[importPath]
}

func httpStatuses() *types.Package {
	pkg := types.NewPackage("net/http", "http")
	for status := range 600 {
		if text := http.StatusText(status); text != "" {
			name := "Status" + strings.ReplaceAll(text, " ", "")
			pkg.Scope().Insert(types.NewConst(token.NoPos, pkg, name, types.Typ[types.UntypedInt], constant.MakeInt64(int64(status))))
		}
	}
	pkg.MarkComplete()
	return pkg
}

// object returns what an identifier or selector refers to, or nil.
func (p *Program) object(e ast.Expr) types.Object {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return p.info.ObjectOf(e)
	case *ast.SelectorExpr:
		return p.info.ObjectOf(e.Sel)
	}
	return nil
}

// IsField reports whether s selects a field of the named struct type.
func (p *Program) IsField(s *ast.SelectorExpr, importPath, typeName string) bool {
	named := p.check(importPath).Scope().Lookup(typeName)
	if named == nil {
		return false
	}
	field, _, _ := types.LookupFieldOrMethod(named.Type(), true, named.Pkg(), s.Sel.Name)
	return field != nil && field == p.object(s)
}

func (p *Program) variable(e ast.Expr) *types.Var {
	if v, ok := p.object(e).(*types.Var); ok {
		return v.Origin()
	}
	return nil
}

// bind records that the variable target(i) gets values[i], unless it is nil.
func (p *Program) bind(pos token.Pos, values []ast.Expr, target func(i int) *types.Var) {
	b := binding{pos, map[*types.Var]ast.Expr{}}
	for i, value := range values {
		if v := target(i); v != nil {
			b.values[v.Origin()] = value
			p.bindings[v.Origin()] = append(p.bindings[v.Origin()], b)
		}
	}
}

func (p *Program) bindAssignment(node ast.Node) {
	switch n := node.(type) {
	case *ast.AssignStmt:
		values := n.Rhs
		if len(n.Lhs) != len(n.Rhs) || n.Tok != token.ASSIGN && n.Tok != token.DEFINE {
			values = make([]ast.Expr, len(n.Lhs)) // computed
		}
		p.bind(n.Pos(), values, func(i int) *types.Var { return p.variable(n.Lhs[i]) })
	case *ast.ValueSpec:
		p.bind(n.Pos(), n.Values, func(i int) *types.Var { return p.variable(n.Names[i]) })
	case *ast.CompositeLit:
		values := make([]ast.Expr, len(n.Elts))
		fields := make([]*types.Var, len(n.Elts))
		for i, element := range n.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok {
				if field := p.variable(pair.Key); field != nil && field.IsField() {
					values[i], fields[i] = pair.Value, field
				}
			} else if t := p.info.TypeOf(n); t != nil {
				if s, ok := t.Underlying().(*types.Struct); ok && i < s.NumFields() {
					values[i], fields[i] = element, s.Field(i)
				}
			}
		}
		p.bind(n.Pos(), values, func(i int) *types.Var { return fields[i] })
	}
}

func (p *Program) bindCall(call *ast.CallExpr) {
	switch p.object(call.Fun).(type) {
	case nil, *types.Builtin:
		p.external = append(p.external, call)
	}
	for _, callee := range p.callees(call.Fun, map[*types.Var]bool{}) {
		p.bind(call.Pos(), call.Args, func(i int) *types.Var {
			if i >= callee.Params().Len() {
				return nil
			}
			return callee.Params().At(i)
		})
	}
}

// callees returns the signatures of the functions that e may stand for.
func (p *Program) callees(e ast.Expr, seen map[*types.Var]bool) (found []*types.Signature) {
	if literal, ok := e.(*ast.FuncLit); ok {
		if signature, ok := p.info.TypeOf(literal).(*types.Signature); ok {
			return []*types.Signature{signature}
		}
	}
	switch object := p.object(e).(type) {
	case *types.Func:
		if receiver := object.Signature().Recv(); receiver == nil || !types.IsInterface(receiver.Type()) {
			return []*types.Signature{object.Signature()}
		}
		for _, method := range p.methods[object.Name()] {
			if types.Identical(method.Signature(), object.Signature()) {
				found = append(found, method.Signature())
			}
		}
	case *types.Var:
		if !seen[object] {
			seen[object] = true
			for _, b := range p.bindings[object] {
				found = append(found, p.callees(b.values[object], seen)...)
			}
		}
	}
	return found
}
