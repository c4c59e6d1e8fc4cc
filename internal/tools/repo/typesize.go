package repo

import (
	"fmt"
	"go/ast"
	"go/types"
	"strings"
)

// A type beyond these limits has several jobs, however its methods are spread over files.
const (
	maxFields  = 30
	maxMethods = 50
)

type typeSize struct{ fields, methods int }

// largeTypes lists the exceptions, by directory and name. They may shrink but not grow.
var largeTypes = map[string]typeSize{
	"runtime/jobmanager.JobView": {fields: 37}, // a response of the API
	"runtime/jobmanager.master":  {methods: 53},
	"sdk/go.Call":                {methods: 68}, // most of the SDK's API
	"statestore/memory.table":    {methods: 59},
}

// typeSizes checks the struct types of the product. Tests and test tooling are exempt.
func typeSizes(t *Tree) []Breach {
	sizes := map[string]typeSize{}
	var declared []Breach // What is the type's key
	for _, f := range t.Files {
		if f.Go == nil || f.Go.Test || isSuite(f.Dir()) || matchAny([]string{"internal/tools/...", "runtime/internal/sim"}, f.Dir()) {
			continue
		}
		ast.Inspect(f.Go.File, func(node ast.Node) bool {
			switch n := node.(type) {
			case *ast.TypeSpec:
				if s, ok := n.Type.(*ast.StructType); ok {
					key := f.Dir() + "." + n.Name.Name
					sizes[key] = typeSize{s.Fields.NumFields(), sizes[key].methods}
					declared = append(declared, Breach{f.Path, f.Go.Line(n.Pos()), key})
				}
			case *ast.FuncDecl:
				if n.Recv != nil {
					name, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*"), "[")
					key := f.Dir() + "." + name
					sizes[key] = typeSize{sizes[key].fields, sizes[key].methods + 1}
				}
				return false
			}
			return true
		})
	}
	var found []Breach
	for _, b := range declared {
		size, allowed := sizes[b.What], largeTypes[b.What]
		if size.fields > max(maxFields, allowed.fields) || size.methods > max(maxMethods, allowed.methods) {
			b.What = fmt.Sprintf("%s has %d fields and %d methods", b.What, size.fields, size.methods)
			found = append(found, b)
		}
	}
	return found
}
