package stdpatch

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"go/version"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

//go:embed patches
var added embed.FS

// A patch changes one package of the standard library, completely or not at all.
//
// It adds one file from the folder patches. If that file declares a function that the package
// already has, the original gets the prefix "std_". No change moves a line, so stack traces still
// match the installed source.
type patch struct {
	pkg     string
	source  string // in the folder patches, without the extension; its package clause is added
	files   string // the package's files that the patch changes or relies on, separated by spaces
	assumes string // declarations that it relies on, in addition to the functions that it replaces
	edits   []edit
	rename  edit // applies throughout the added file, for a function that Go has renamed
	// digest lists the known versions of the replaced and assumed declarations and of assembly files.
	// Review the patch against the new source before you add one.
	digest string
	// The first and the last release that the patch is for, if there is such a limit.
	since, until string
}

func forRelease(patches []patch, release string) []patch {
	return slices.DeleteFunc(slices.Clone(patches), func(p patch) bool {
		return version.Compare(release, p.since) < 0 || p.until != "" && version.Compare(release, p.until) > 0
	})
}

// An edit replaces text that occurs exactly once in the files of its patch.
type edit struct{ old, new string }

// patchAll returns the overlay for a source tree by path, and the packages that it had to skip.
func patchAll(src fs.FS, patches []patch) (files map[string]string, skipped []string) {
	host := addedFile("weirhost", "weirhost") // twice, because the FIPS packages cannot import from internal
	files = map[string]string{"internal/weirhost/weir.go": host, "crypto/internal/fips140deps/weirhost/weir.go": host}
	for _, p := range patches {
		patched, err := p.apply(src)
		if err != nil {
			skipped = append(skipped, p.pkg)
		}
		maps.Copy(files, patched)
	}
	return files, skipped
}

func addedFile(pkg, source string) string {
	text, _ := added.ReadFile("patches/" + source + ".go.txt") // a patch may have only edits
	return "package " + path.Base(strings.TrimSuffix(pkg, "/v2")) + "; " + string(text)
}

// text returns the file that the patch adds.
func (p *patch) text() string {
	return strings.ReplaceAll(addedFile(p.pkg, p.source), p.rename.old, p.rename.new)
}

// read returns the patch's files with the replaced functions renamed, and the code that it relies on.
func (p *patch) read(src fs.FS) (files map[string]string, code []string, err error) {
	files = map[string]string{}
	replacements, missing := declarations(p.text()), strings.Fields(p.assumes)
	for name := range strings.FieldsSeq(p.files) {
		name = path.Join(p.pkg, name)
		b, err := fs.ReadFile(src, name)
		if err != nil {
			return nil, code, err
		}
		text := string(b)
		var originals []declaration
		if path.Ext(name) == ".s" {
			code = append(code, text)
		} else {
			originals = declarations(text)
		}
		for _, d := range slices.Backward(originals) {
			if i := slices.Index(missing, d.name); i >= 0 {
				missing = slices.Delete(missing, i, i+1)
				code = append(code, d.code)
			} else if slices.ContainsFunc(replacements, func(r declaration) bool { return r.name == d.name }) {
				text = text[:d.nameAt] + "std_" + text[d.nameAt:]
				code = append(code, d.code)
			}
		}
		files[name] = text
	}
	if len(missing) > 0 {
		return nil, code, fmt.Errorf("missing declarations: %q", missing)
	}
	return files, code, nil
}

func (p *patch) apply(src fs.FS) (map[string]string, error) {
	files, code, err := p.read(src)
	if err != nil {
		return nil, err
	}
	digest := sha256.New()
	for _, c := range code {
		writeTokens(digest, c)
	}
	if got := fmt.Sprintf("%.6x", digest.Sum(nil)); !slices.Contains(strings.Fields(p.digest), got) {
		return nil, fmt.Errorf("the digest %s is not listed", got)
	}
	for _, e := range p.edits {
		found := 0
		for name, text := range files {
			found += strings.Count(text, e.old)
			files[name] = strings.Replace(text, e.old, e.new, 1)
		}
		if found != 1 {
			return nil, fmt.Errorf("%q occurs %d times", e.old, found)
		}
	}
	files[path.Join(p.pkg, "weir.go")] = p.text()
	return files, nil
}

// declaration is a function, a type, or a method with a name like Type.Method.
type declaration struct {
	name, code string
	nameAt     int
}

// declarations ignores syntax errors, because the source may be of a later Go release than this
// program. If a patch relies on a declaration that is misread, its digest does not match.
func declarations(text string) (all []declaration) {
	file, _ := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution|parser.AllErrors)
	add := func(prefix string, name *ast.Ident, n ast.Node) {
		if n.End() < n.Pos() || n.End() > file.FileEnd {
			return
		}
		all = append(all, declaration{prefix + name.Name, text[n.Pos()-file.FileStart : n.End()-file.FileStart], int(name.Pos() - file.FileStart)})
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			add("", n.Name, n)
		case *ast.FuncDecl:
			receiver := ""
			if n.Recv.NumFields() > 0 {
				receiver = strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*") + "."
			}
			add(receiver, n.Name, n)
			return false
		}
		return true
	})
	return all
}

// writeTokens writes code without its comments and indentation.
func writeTokens(w io.Writer, code string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(code)), []byte(code), nil, 0)
	for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
		fmt.Fprintln(w, kind, text)
	}
}
