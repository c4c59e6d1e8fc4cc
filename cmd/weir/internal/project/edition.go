package project

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
)

// checkGoEdition refuses a declaration in func main. A module never runs main, so the SDK cannot
// notice it, and the module would silently have edition 1.
func checkGoEdition(folder string) error {
	entries, _ := os.ReadDir(folder) // the compiler reports unreadable and malformed source
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), ".go") || !entry.Type().IsRegular() {
			continue
		}
		positions := token.NewFileSet()
		// Syntax errors are ignored, because the source may be for a later Go release than this program.
		file, _ := parser.ParseFile(positions, filepath.Join(folder, entry.Name()), nil, parser.SkipObjectResolution)
		if file == nil {
			continue
		}
		if at := editionInMain(file); at.IsValid() {
			return fmt.Errorf("%s:%d: weir.Edition is in func main, which a module never runs; move it to func init", entry.Name(), positions.Position(at).Line)
		}
	}
	return nil
}

func editionInMain(file *ast.File) token.Pos {
	sdkName := "weir"
	for _, spec := range file.Imports {
		if spec.Name != nil && spec.Path.Value == `"github.com/weir-run/weir/sdk/go"` {
			sdkName = spec.Name.Name
		}
	}
	for _, declaration := range file.Decls {
		if f, ok := declaration.(*ast.FuncDecl); !ok || f.Name.Name != "main" || f.Recv != nil {
			continue
		}
		for node := range ast.Preorder(declaration) {
			if selector, ok := node.(*ast.SelectorExpr); ok && selector.Sel.Name == "Edition" {
				if name, ok := selector.X.(*ast.Ident); ok && name.Name == sdkName {
					return selector.Pos()
				}
			}
		}
	}
	return token.NoPos
}
