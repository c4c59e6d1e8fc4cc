package repo

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/tools/internal/repo/codetable"
	"github.com/weir-run/weir/tools/internal/repo/constflow"
)

var (
	// notProduct matches tests, their support and the repository's own programs.
	notProduct = regexp.MustCompile(`^(tools|bench|examples|internal/testenv|runtime/internal/sim)/|_test\.go$|(tests?|testing|testdata)/`)
	// sdkSource matches the SDKs, which raise a warning by logging what sdkWarning matches.
	sdkSource  = regexp.MustCompile(`^sdk/.*\.(go|ts|rs)$`)
	sdkWarning = regexp.MustCompile(`\[weir:([a-z0-9-]+)\]|\.warn\("([a-z0-9-]+)",`)
)

// collector finds warnings in log lines. Its table unmarked has the codes of those without one.
const collector = "runtime/taskmanager/internal/warnings"

// relays pass on warnings that were raised elsewhere, so their codes are not constants.
var relays = []string{collector + "/collector.go", collector + "/guest.go", "statestore/checkpoint/warnings.go"}

// use is a place that raises an error or a warning. A value that is not a constant is zero.
type use struct {
	file        string
	line        int
	code, title string
	status      int
}

// codes compares the tables of errors and warnings with the source, in both directions.
func codes(t *Tree) []Breach {
	program := productProgram(t)
	errs := uses(program.Trace(module+"/router", "Problem", "Type", "Status", "Title"))
	warnings := slices.Concat(sdkWarnings(t), uses(slices.Concat(
		program.Trace(module+"/functions", "Warning", "Code"),
		program.Trace(module+"/"+collector, "unmarked", "code"),
		program.TraceAttribute("warning"),
	)))
	warnings = slices.DeleteFunc(warnings, func(u use) bool { return u.code == "" && slices.Contains(relays, u.file) })
	found := slices.Concat(compareCodes(t, codetable.Errors, errs), compareCodes(t, codetable.Warnings, warnings))
	slices.SortFunc(found, func(a, b Breach) int {
		return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line, strings.Compare(a.What, b.What))
	})
	return slices.Compact(found)
}

func productProgram(t *Tree) *constflow.Program {
	set, packages := token.NewFileSet(), map[string][]*ast.File{}
	for _, f := range t.Files {
		if f.Go != nil && !notProduct.MatchString(f.Path) {
			set = f.Go.Set
			packages[module+"/"+f.Dir()] = append(packages[module+"/"+f.Dir()], f.Go.File)
		}
	}
	return constflow.Load(set, packages)
}

// uses converts traces of a code, which a status and a title may follow.
func uses(results []constflow.Result) (found []use) {
	for _, r := range results {
		values := [3]constant.Value{}
		for i := range values {
			values[i] = constant.MakeUnknown()
			if i < len(r.Values) && r.Values[i] != nil {
				values[i] = r.Values[i]
			}
		}
		status, _ := constant.Int64Val(values[1])
		found = append(found, use{r.Position.Filename, r.Position.Line, constant.StringVal(values[0]), constant.StringVal(values[2]), int(status)})
	}
	return found
}

func sdkWarnings(t *Tree) (found []use) {
	for _, f := range t.Files {
		if !sdkSource.MatchString(f.Path) || notProduct.MatchString(f.Path) {
			continue
		}
		for n, line := range f.Lines {
			for _, m := range sdkWarning.FindAllStringSubmatch(line, -1) {
				found = append(found, use{file: f.Path, line: n, code: m[1] + m[2]})
			}
		}
	}
	return found
}

func compareCodes(t *Tree, path string, all []use) (found []Breach) {
	at := slices.IndexFunc(t.Files, func(f *File) bool { return f.Path == path })
	if at < 0 {
		return []Breach{{path, 1, "the table is missing"}}
	}
	text := t.Files[at].Text
	table, err := codetable.Parse(text)
	if err != nil {
		return []Breach{{path, 1, err.Error()}}
	}
	byCode := map[string][]use{}
	for _, u := range all {
		byCode[u.code] = append(byCode[u.code], u)
	}
	for _, code := range table.Codes() {
		before, _, _ := bytes.Cut(text, []byte("code: "+code.Name+"\n"))
		for _, what := range unusedParts(code, byCode[code.Name]) {
			found = append(found, Breach{path, 1 + bytes.Count(before, []byte("\n")), what})
		}
		found = append(found, undeclaredParts(code, byCode[code.Name])...)
		delete(byCode, code.Name)
	}
	for code, undeclared := range byCode {
		what := code + " is not declared in " + path
		if code == "" {
			what = "the code is not a constant"
		}
		for _, u := range undeclared {
			found = append(found, Breach{u.file, u.line, what})
		}
	}
	return found
}

func titles(code codetable.Code) (all []string) {
	for _, cause := range code.Causes {
		all = append(all, cause.Titles...)
	}
	return all
}

// unusedParts reports what a code declares and the source does not have.
func unusedParts(code codetable.Code, all []use) (found []string) {
	if len(all) == 0 {
		return []string{"nothing raises " + code.Name}
	}
	for _, status := range code.Status {
		if !slices.ContainsFunc(all, func(u use) bool { return u.status == status || u.status == 0 }) {
			found = append(found, fmt.Sprintf("nothing raises %s with status %d", code.Name, status))
		}
	}
	for _, title := range titles(code) {
		if !slices.ContainsFunc(all, func(u use) bool { return u.title == title }) {
			found = append(found, fmt.Sprintf("nothing raises %s with the title %q", code.Name, title))
		}
	}
	return found
}

// undeclaredParts reports the uses of a code whose status or cause it does not declare.
func undeclaredParts(code codetable.Code, all []use) (found []Breach) {
	anyStatus := len(code.Status) == 0 && slices.ContainsFunc(all, func(u use) bool { return u.status == 0 })
	for _, u := range all {
		if u.status != 0 && !anyStatus && !slices.Contains(code.Status, u.status) {
			found = append(found, Breach{u.file, u.line, fmt.Sprintf("%s does not declare status %d", code.Name, u.status)})
		}
		if len(code.Causes) > 0 && !slices.Contains(titles(code), u.title) {
			found = append(found, Breach{u.file, u.line, fmt.Sprintf("no cause of %s lists the title %q", code.Name, u.title)})
		}
	}
	return found
}
