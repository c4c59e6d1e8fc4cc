package project

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/usererr"
)

//go:embed scaffold
var scaffold embed.FS

// sdkFolder holds the SDK's source inside of a scaffold.
const sdkFolder = "weir-sdk"

// guestGo is the language version of a new project.
const guestGo = "1.27.0"

// projectName is a name that fits a folder, a Go module and a function type alike.
var projectName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,62}$`)

// Scaffold describes a new project.
type Scaffold struct {
	Name      string `json:"name"`
	Function  string `json:"function"`
	Folder    string `json:"folder"`
	GoVersion string `json:"-"`

	language *language
}

// Create writes a new project to the folder name in parent.
func Create(parent, name, lang string) (*Scaffold, error) {
	names := append(Languages(), python.name)
	i := slices.Index(names, lang)
	if i < 0 {
		return nil, usererr.Usagef("--lang %s: want %s", lang, oneOf(names))
	}
	if !projectName.MatchString(name) {
		return nil, usererr.Usagef("name %q: use lower-case letters, digits and '-', starting with a letter", name)
	}
	p := &Scaffold{Name: name, Function: "example/" + name, Folder: filepath.Join(parent, name), GoVersion: guestGo, language: append(slices.Clip(languages), &python)[i]}
	return p, p.make()
}

// make writes the project into a folder beside its place and moves it there, so that it is whole or absent.
func (p *Scaffold) make() error {
	if _, err := os.Lstat(p.Folder); !errors.Is(err, fs.ErrNotExist) {
		return usererr.New(p.Folder+" already exists", "choose another name, or remove it")
	}
	temp, err := os.MkdirTemp(filepath.Dir(p.Folder), ".weir-new-*")
	if err != nil {
		return fmt.Errorf("create project: %w", err)
	}
	defer os.RemoveAll(temp) // it has been moved away when all went well
	if err := p.fill(temp); err != nil {
		return fmt.Errorf("create project: %w", err)
	}
	if err := os.Chmod(temp, 0o755); err != nil {
		return fmt.Errorf("create project: %w", err)
	}
	if err := os.Rename(temp, p.Folder); err != nil {
		return fmt.Errorf("create project: %w", err)
	}
	return nil
}

func (p *Scaffold) fill(folder string) error {
	for _, templates := range []string{"common", p.language.name} {
		if err := p.expand("scaffold/"+templates, folder); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(folder, "module.schema.json"), functions.JSONSchema(), 0o644); err != nil {
		return err
	}
	if p.language == &python {
		return python.copySDK(filepath.Join(folder, pythonSDKFolder))
	}
	return p.language.copySDK(filepath.Join(folder, sdkFolder))
}

// expand writes a tree of templates to folder. It avoids text/template; see
// tools/internal/repo/homes.go.
func (p *Scaffold) expand(templates, folder string) error {
	values := strings.NewReplacer("{{.Name}}", p.Name, "{{.Function}}", p.Function, "{{.EgressOptions}}", p.language.egressOptions, "{{.GoVersion}}", p.GoVersion)
	names := strings.NewReplacer(templates, "", ".tmpl", "", "gitignore", ".gitignore")
	return fs.WalkDir(scaffold, templates, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := filepath.Join(folder, names.Replace(path))
		if entry.IsDir() {
			return os.MkdirAll(target, 0o755)
		}
		text, err := scaffold.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(target, []byte(values.Replace(string(text))), 0o644)
	})
}
