//go:build docs

package transcript_test

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A snippet is part of a program, so it gets these imports, and the variables that the guides use.
const (
	snippetImports = `package main
import ("bufio"; "context"; "errors"; "io"; "net/http"; "strings"; "testing"; "time"
	weir "github.com/weir-run/weir/sdk/go"; "github.com/weir-run/weir/sdk/go/weirhttp"; "github.com/weir-run/weir/sdk/go/weirtest")
`
	snippetVariables = "var (c *weir.Call; wf *weir.Workflow; t *testing.T)\n"
)

var (
	goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")
	// fromOmittedCode matches the errors that the rest of the program would resolve. An undefined
	// member of a package, such as weir.Missing, is not among them.
	fromOmittedCode = regexp.MustCompile(`^undefined: \w+$|and not used|^too many return values`)
)

func TestGoSnippetsFitTheSDK(t *testing.T) {
	root := filepath.Join("..", "..", "..", "..")
	guides, _ := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	references, _ := filepath.Glob(filepath.Join(root, "docs", "reference", "*.md"))
	files, checked := token.NewFileSet(), 0
	packages := compiledPackages(t, files)
	for _, page := range append(append(guides, references...), filepath.Join(root, "README.md")) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range goBlock.FindAllStringSubmatch(string(text), -1) {
			checked++
			file, err := parseSnippet(files, strings.ReplaceAll(block[1], "…", ""))
			if err != nil {
				t.Errorf("%s: %v\n%s", page, err, block[1])
				continue
			}
			checker := types.Config{Importer: packages, Error: func(err error) {
				if message := err.(types.Error).Msg; !fromOmittedCode.MatchString(message) {
					t.Errorf("%s: %s\n%s", page, message, block[1])
				}
			}}
			_, _ = checker.Check("main", files, []*ast.File{file}, nil) // Error has seen every error
		}
	}
	if checked < 30 {
		t.Errorf("found only %d snippets", checked)
	}
}

// parseSnippet accepts a whole file, declarations, statements, or a field of a struct literal.
func parseSnippet(files *token.FileSet, snippet string) (file *ast.File, err error) {
	for _, source := range []string{
		snippet,
		snippetImports + snippet + snippetVariables,
		snippetImports + snippetVariables + "func _() {\n" + snippet + "}",
		snippetImports + "var _ = weir.Aggregation[Sale, int64]{\n" + snippet + "}",
	} {
		if file, err = parser.ParseFile(files, "snippet.go", source, 0); err == nil {
			break
		}
	}
	return file, err
}

// compiledPackages imports the SDK and its dependencies from the build cache.
func compiledPackages(t *testing.T, files *token.FileSet) types.Importer {
	list := exec.Command("go", "list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}",
		"github.com/weir-run/weir/sdk/go/weirhttp", "github.com/weir-run/weir/sdk/go/weirtest")
	list.Stderr = os.Stderr
	listed, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(listed)) {
		path, export, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = export
	}
	return importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) {
		if exports[path] == "" {
			return nil, fmt.Errorf("the SDK does not depend on %s", path)
		}
		return os.Open(exports[path])
	})
}
