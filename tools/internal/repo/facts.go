package repo

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

const (
	factsPackage = "runtime/jobmanager/internal/facts"
	// manifestPackage declares the facts, and copies them to and from savepoints.
	manifestPackage = "statestore/checkpoint"
)

// factWriters are the only other files that may assign a fact. Add a rule to the table instead of a
// file here.
var factWriters = [4]string{
	"runtime/jobmanager/internal/erase/input.go",     // replaces the files of Input and Replay
	"runtime/jobmanager/internal/erasures/purge.go",  // sets Sent while it filters a restore point
	"runtime/jobmanager/internal/jobstore/next.go",   // sets Sent, which follows from the output's progress
	"runtime/jobmanager/internal/manifests/input.go", // merges and expires the files of Input
}

// facts reports the assignments to a fact or a part of one, and the pointers that would allow them.
func facts(t *Tree) (found []Breach) {
	program, rows := productProgram(t), factRows(t)
	for _, f := range t.Files {
		if f.Go == nil || notProduct.MatchString(f.Path) || f.Dir() == factsPackage || f.Dir() == manifestPackage {
			continue
		}
		var own []Breach
		for node := range ast.Preorder(f.Go.File) {
			for _, target := range writeTargets(node) {
				for _, s := range selectors(target) {
					if rows[s.Sel.Name] && program.IsField(s, module+"/"+manifestPackage, "Manifest") {
						own = append(own, Breach{f.Path, f.Go.Line(s.Pos()), "assigns the fact " + s.Sel.Name})
					}
				}
			}
		}
		if !slices.Contains(factWriters[:], f.Path) {
			found = append(found, own...)
		} else if len(own) == 0 {
			found = append(found, Breach{f.Path, 1, "assigns no fact: remove it from factWriters"})
		}
	}
	return found
}

// factRows returns the keys of the facts table.
func factRows(t *Tree) map[string]bool {
	rows := map[string]bool{}
	for _, f := range t.Files {
		if f.Path != factsPackage+"/table.go" {
			continue
		}
		for node := range ast.Preorder(f.Go.File) {
			if row, ok := node.(*ast.KeyValueExpr); ok {
				if key, ok := row.Key.(*ast.BasicLit); ok {
					rows[strings.Trim(key.Value, `"`)] = true
				}
			}
		}
	}
	return rows
}

func writeTargets(node ast.Node) []ast.Expr {
	switch n := node.(type) {
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.UnaryExpr:
		if n.Op == token.AND {
			return []ast.Expr{n.X}
		}
	}
	return nil
}

// selectors returns the fields on the way to a target, such as a.b and a.b[i].c.
func selectors(target ast.Expr) []*ast.SelectorExpr {
	switch e := ast.Unparen(target).(type) {
	case *ast.SelectorExpr:
		return append(selectors(e.X), e)
	case *ast.IndexExpr:
		return selectors(e.X)
	case *ast.StarExpr:
		return selectors(e.X)
	}
	return nil
}
