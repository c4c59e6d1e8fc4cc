package project

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/weir-run/weir/internal/command/hostenv"
)

const (
	goFunction = "package main\nimport _ \"github.com/weir-run/weir/sdk/go\"\nfunc main() {}\n"
	goTool     = "package main\nfunc main() {}\n"
	goMod      = "module app\ngo 1.24\nrequire github.com/weir-run/weir v0.0.0\nreplace github.com/weir-run/weir => ../sdk\n"
	tsFunction = `import "@weir/sdk";`
	oldRules   = "kind: weir.v1/module\nspec: {file: app.wasm}\n"
	oneModule  = "kind: weir.v1/job\nspec: {compatibility: 0.6.0}\n---\n" + oldRules
)

type files = map[string]string

// loadApp plans a project with a leftover module. Its folder has a stand-in for the Go SDK next to it.
func loadApp(t *testing.T, more files) (hostenv.Env, *Plan) {
	t.Helper()
	all := files{"module.yaml": oneModule, "app.wasm": "old" + builtMark, "../sdk/go.mod": "module " + goSDK + "\ngo 1.24\n", "../sdk/sdk/go/weir.go": "package weir"}
	maps.Copy(all, more)
	root, tree := RealPath(t.TempDir()), fstest.MapFS{}
	for name, text := range all {
		tree[filepath.Join("app", name)] = &fstest.MapFile{Data: []byte(text)}
	}
	if err := os.CopyFS(root, tree); err != nil {
		t.Fatal(err)
	}
	env := hostenv.Env{Dir: filepath.Join(root, "app"), Vars: append(os.Environ(), "GOPROXY=off", "GOWORK=")}
	p, err := Load(env, env.Dir)
	if err != nil {
		t.Fatal(err)
	}
	return env, p
}

func TestWhichSourceIsBuilt(t *testing.T) {
	const twoModules = oneModule + "---\nkind: weir.v1/module\nspec: {file: %s}\n"
	for name, c := range map[string]struct {
		files          files
		entry, message string
	}{
		"only a module":    {nil, "", "app.wasm is prebuilt"},
		"renamed main.go":  {files{"go.mod": goMod, "counter.go": goFunction}, ".", ""},
		"moved main.go":    {files{"go.mod": goMod, "cmd/app/a.go": goFunction, "cmd/tool/a.go": goTool}, "cmd/app", ""},
		"own package wins": {files{"go.mod": goMod, "a.go": goFunction, "cmd/b/b.go": goFunction}, ".", ""},
		"broken imports":   {files{"go.mod": goMod, "a.go": "package main\nimport ("}, ".", ""},
		"broken go.mod":    {files{"go.mod": goMod + "oops", "a.go": goFunction}, "", "does not compile"},
		"a tool in Go":     {files{"go.mod": goMod, "load.go": goTool}, "", "prebuilt"},
		"a foreign file":   {files{"go.mod": goMod, "a.go": goFunction, "app.wasm": "mine"}, "", "does not overwrite"},
		"old rules":        {files{"go.mod": goMod, "a.go": goFunction, "app.wasm": "mine", "module.yaml": oldRules}, "", "used as it is"},
		"built by 0.6.0":   {files{"go.mod": goMod, "a.go": goFunction, "app.wasm": "\x00runtime.weirHost\x00"}, ".", ""},
		"main.go is built": {files{"go.mod": goMod, "main.go": goFunction, "app.wasm": "mine"}, "main.go", ""},
		"no Go module":     {files{"load.go": goTool}, "", "prebuilt"},
		"another project":  {files{"go.mod": goMod, "b/b.go": goFunction, "b/module.yaml": oneModule}, "", "prebuilt"},
		"two packages":     {files{"go.mod": goMod, "a/a.go": goFunction, "b/b.go": goFunction}, "", `"a", the Go package "b"`},
		"built by hand":    {files{"go.mod": goMod, "a/a.go": goFunction, "b/b.go": goFunction, "module.yaml": oldRules}, "", "subfolders count only"},
		"renamed in 0.5.0": {files{"go.mod": goMod, "counter.go": goFunction, "module.yaml": oldRules}, ".", ""},
		"another module's": {files{"go.mod": goMod, "b/b.go": goFunction, "module.yaml": fmt.Sprintf(twoModules, "b/b.wasm")}, "", "prebuilt"},
		"shared folder":    {files{"go.mod": goMod, "b.go": goFunction, "module.yaml": fmt.Sprintf(twoModules, "b.wasm")}, "", "shares its folder"},
		"web page":         {files{"go.mod": goMod, "a.go": goFunction, "main.ts": "", "weir-sdk/go.mod": ""}, ".", ""},
		"two markers":      {files{"main.go": goFunction, "main.ts": tsFunction}, "main.go", ""},
		"package.json":     {files{"package.json": `{"main": "./src/a.ts"}`, "src/a.ts": tsFunction}, "src/a.ts", ""},
		"exports":          {files{"package.json": `{"exports": {".": "./a.ts"}}`, "a.ts": tsFunction}, "a.ts", ""},
		"conditions":       {files{"package.json": `{"exports": {".": {"require": "./b.ts", "import": "./a.ts"}}}`, "a.ts": tsFunction, "b.ts": tsFunction}, "a.ts", ""},
		"default export":   {files{"package.json": `{"exports": {"default": "./a.ts"}}`, "a.ts": tsFunction}, "a.ts", ""},
		"no extension":     {files{"package.json": `{"main": "src/index"}`, "src/index.ts": tsFunction}, "src/index.ts", ""},
		"byte order mark":  {files{"package.json": "\uFEFF" + `{"main": "a.ts"}`, "a.ts": tsFunction}, "a.ts", ""},
		"source field":     {files{"package.json": `{"main": "b.js", "source": "a.ts"}`, "a.ts": tsFunction, "b.js": tsFunction}, "a.ts", ""},
		"missing entry":    {files{"package.json": `{"main": "dist/a.js"}`}, "", `"dist/a.js" leads to no file`},
		"npm init":         {files{"package.json": `{"main": "index.js"}`, "main.ts": tsFunction}, "main.ts", ""},
		"main.ts wins":     {files{"package.json": `{"main": "a.ts"}`, "a.ts": tsFunction, "main.ts": tsFunction}, "main.ts", "not a.ts"},
		"unnamed entry":    {files{"package.json": `{}`, "src/main.ts": tsFunction}, "", "entry point of package.json"},
		"two languages":    {files{"go.mod": goMod, "a.go": goFunction, "package.json": `{"main": "a.ts"}`, "a.ts": tsFunction}, "", "several sources"},
	} {
		t.Run(name, func(t *testing.T) {
			env, p := loadApp(t, c.files)
			s, message := p.Modules[0].source, strings.Join(p.BuildWarnings(env), "\n")
			if s.err != nil {
				_, err := p.Build(t.Context(), env.Vars)
				message = fmt.Sprint(err)
			}
			if s.entry != c.entry || !strings.Contains(message, c.message) || c.message == "" && message != "" {
				t.Errorf("got entry %q and message %q", s.entry, message)
			}
			named, err := Load(env, filepath.Join(env.Dir, "app.wasm"))
			if err != nil || named.Modules[0].Source || len(named.BuildWarnings(env)) > 0 {
				t.Errorf("the .wasm file: plan %+v, error %v", named, err)
			}
		})
	}
}

func TestWeirRecognizesTheGoModulesThatItHasBuilt(t *testing.T) {
	for _, library := range []string{"", "stock"} {
		env, p := loadApp(t, files{"go.mod": goMod, "a.go": goFunction})
		if err := os.Remove(p.Modules[0].File); err != nil { // go build would not overwrite it
			t.Fatal(err)
		}
		for range 2 {
			if _, err := p.Build(t.Context(), append(env.Vars, "WEIR_GO_STDLIB="+library)); err != nil || p.Modules[0].handBuilt() {
				t.Fatalf("library %q: the module counts as built by hand, or: %v", library, err)
			}
		}
	}
}

func TestABuildNamesAnUnconventionalEntry(t *testing.T) {
	const tsconfig = "{\"compilerOptions\": {\"outDir\": \"./out\", // for tsc\n}}"
	for file, want := range map[string]struct {
		entry string
		stale bool
	}{"main.ts": {"", false}, "dist/a.js": {"dist/a.js", false}, "out/a.js": {"out/a.js", true}} {
		env, p := loadApp(t, files{"package.json": `{"main": "` + file + `"}`, file: tsFunction, "tsconfig.json": tsconfig})
		built, err := p.Build(t.Context(), env.Vars)
		if err != nil || built[0].Entry != want.entry || strings.Contains(built[0].Warning, "outDir") != want.stale {
			t.Errorf("%s: got %+v, %v", file, built, err)
		}
	}
}

func TestAModuleIsPrebuiltUnlessBuiltOrPinned(t *testing.T) {
	for m, want := range map[Module]bool{
		{File: "a.wasm"}: true, {File: "oci://r.test/a:v1"}: true,
		{File: "a.wasm", Source: true}: false, {Digest: "sha256:0"}: false, {File: "oci://r.test/a@sha256:0"}: false,
	} {
		if p := (Plan{Modules: []Module{{Source: true}, m}}); p.Prebuilt() != want {
			t.Errorf("%+v: want %t", m, want)
		}
	}
}

func TestInputsOutsideTheProject(t *testing.T) {
	for name, c := range map[string]struct {
		files files
		want  []string
	}{
		"replace": {files{"go.mod": goMod, "main.go": goFunction + "syntax error"}, []string{"sdk/sdk/go/*.go", "sdk/go.mod"}},
		"go.work": {
			files{
				"../go.work": "go 1.24\nuse ./app\nuse ./fees\n", "go.mod": "module app\ngo 1.24\n", "main.go": "package main\nimport _ \"fees\"",
				"../fees/go.mod": "module fees\ngo 1.24\n", "../fees/data/a.csv": "",
				"../fees/a.go": "package fees\nimport \"embed\"\n//go:embed data\nvar data embed.FS",
			},
			[]string{"go.work", "fees/*.go", "fees/data/a.csv", "fees/data/[^.]*"},
		},
		"import":    {files{"main.ts": tsFunction + `import "../common/fee.ts";`, "../common/fee.ts": ""}, []string{"common/fee.ts"}},
		"installed": {files{"main.ts": tsFunction + `import "fee";`, "node_modules/fee/index.js": ""}, []string{"app/node_modules/fee/index.js"}},
		"extends": {
			files{
				"main.ts": tsFunction + `import "../lib/src/a.ts";`, "../lib/src/a.ts": "", "../lib/tsconfig.json": `{"extends": "../base", /* shared */}`,
				"../base.json": `{"extends": ["rules"]}`, "../node_modules/rules/tsconfig.json": "{}",
			},
			[]string{"lib/tsconfig.json", "base.json", "node_modules/rules/tsconfig.json"},
		},
		"broken import":  {files{"main.ts": tsFunction + `import "../common/fee.ts";`, "../common/fee.ts": "const = 1"}, []string{"common/fee.ts"}},
		"missing import": {files{"main.ts": tsFunction + `import "../common/fee.ts";`}, []string{"common/fee*"}},
	} {
		t.Run(name, func(t *testing.T) {
			env, p := loadApp(t, c.files)
			got := p.Inputs(t.Context(), env.Vars)
			for _, want := range c.want {
				if !slices.Contains(got, filepath.Join(env.Dir, "..", want)) {
					t.Errorf("%s is not in %q", want, got)
				}
			}
		})
	}
}

func TestDepInfoKeepsSpacesInPaths(t *testing.T) {
	env, _ := loadApp(t, files{"app.d": `/t/app.wasm: /my\ app/src/lib.rs /my\ app/src/../fee.txt` + "\n"})
	if got, want := depInfo(filepath.Join(env.Dir, "app.d")), []string{"/my app/src/lib.rs", "/my app/fee.txt"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
