package main

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// limitField is a constant in the source of the limits page, such as {size statestore.MaxValueBytes}.
// It has a format, the package's folder and the constant's name.
var limitField = regexp.MustCompile(`\{(\w+) ([\w/]+)\.(\w+)\}`)

// withLimits replaces each field of a page with the value of its constant.
func withLimits(t *testing.T, page string) string {
	source := constantReader{t: t, packages: map[string]map[string]declaredConstant{}}
	return limitField.ReplaceAllStringFunc(page, func(field string) string {
		match := limitField.FindStringSubmatch(field)
		n, _ := constant.Int64Val(constant.ToInt(source.value(match[2], match[3])))
		switch match[1] {
		case "count":
			return withCommas(n)
		case "size":
			return sizeText(n)
		case "time":
			return timeText(time.Duration(n))
		case "millis":
			return timeText(time.Duration(n) * time.Millisecond)
		}
		t.Fatalf("%s has an unknown format", field)
		return ""
	})
}

func withCommas(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
}

func sizeText(n int64) string {
	size, units := float64(n), []string{"bytes", "KiB", "MiB", "GiB"}
	for size >= 1024 && len(units) > 1 {
		size, units = size/1024, units[1:]
	}
	return fmt.Sprintf("%v %s", size, units[0])
}

func timeText(d time.Duration) string {
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{365 * 24 * time.Hour, "year"}, {time.Hour, "hour"}, {time.Minute, "minute"}, {time.Second, "second"}} {
		if d == unit.length {
			return "1 " + unit.name
		}
		if d%unit.length == 0 {
			return fmt.Sprintf("%d %ss", d/unit.length, unit.name)
		}
	}
	return fmt.Sprintf("%d ms", d.Milliseconds())
}

// constantReader evaluates constants in the repository's source, because most limits are unexported.
type constantReader struct {
	t        *testing.T
	packages map[string]map[string]declaredConstant // by folder, and then by name
}

type declaredConstant struct {
	expression ast.Expr
	file       *ast.File
}

var timeUnits = map[string]time.Duration{"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute, "Hour": time.Hour}

func (r constantReader) value(folder, name string) constant.Value {
	if r.packages[folder] == nil {
		r.packages[folder] = r.read(folder)
	}
	declared, ok := r.packages[folder][name]
	if !ok {
		r.t.Fatalf("%s has no constant %s; correct testdata/reference/limits.md.in", folder, name)
	}
	return r.evaluate(folder, declared.file, declared.expression)
}

func (r constantReader) read(folder string) map[string]declaredConstant {
	constants := map[string]declaredConstant{}
	names, _ := filepath.Glob(filepath.Join("..", "..", folder, "*.go"))
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			r.t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			if group, ok := declaration.(*ast.GenDecl); ok && group.Tok == token.CONST {
				for _, spec := range group.Specs {
					for i, value := range spec.(*ast.ValueSpec).Values {
						constants[spec.(*ast.ValueSpec).Names[i].Name] = declaredConstant{value, file}
					}
				}
			}
		}
	}
	return constants
}

func (r constantReader) evaluate(folder string, file *ast.File, expression ast.Expr) constant.Value {
	switch e := expression.(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(e.Value, e.Kind, 0)
	case *ast.Ident:
		return r.value(folder, e.Name)
	case *ast.ParenExpr:
		return r.evaluate(folder, file, e.X)
	case *ast.BinaryExpr:
		x, y := r.evaluate(folder, file, e.X), r.evaluate(folder, file, e.Y)
		if e.Op == token.SHL {
			bits, _ := constant.Uint64Val(y)
			return constant.Shift(x, e.Op, uint(bits))
		}
		return constant.BinaryOp(x, e.Op, y)
	case *ast.SelectorExpr:
		from := fmt.Sprint(e.X)
		if unit, ok := timeUnits[e.Sel.Name]; ok && from == "time" {
			return constant.MakeInt64(int64(unit))
		}
		for _, imported := range file.Imports {
			if other, ok := strings.CutPrefix(strings.Trim(imported.Path.Value, `"`), "github.com/weir-run/weir/"); ok && path.Base(other) == from {
				return r.value(other, e.Sel.Name)
			}
		}
	}
	r.t.Fatalf("cannot evaluate a %T in %s", expression, folder)
	return nil
}
