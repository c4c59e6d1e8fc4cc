package project

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/weir-run/weir/internal/usererr"
	"github.com/weir-run/weir/sdk"
)

//go:embed scaffold
var scaffold embed.FS

// sdkFolder holds the SDK's source inside of a scaffold.
const sdkFolder = "weir-sdk"

// guestGo is the language version of a scaffold, that of the SDK in it.
const guestGo = "1.26.0"

// projectName is a name that fits a folder, a Go module and a function type alike.
var projectName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,62}$`)

// Scaffold describes a new project.
type Scaffold struct {
	Name      string `json:"name"`
	Function  string `json:"function"`
	Folder    string `json:"folder"`
	GoVersion string `json:"-"`
}

// Create writes a new project to the folder name in parent.
func Create(parent, name string) (*Scaffold, error) {
	if !projectName.MatchString(name) {
		return nil, usererr.Usagef("name %q: use lower-case letters, digits and '-', starting with a letter", name)
	}
	p := &Scaffold{Name: name, Function: "example/" + name, Folder: filepath.Join(parent, name), GoVersion: guestGo}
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

// fill writes the scaffold, with the project's names in place: by plain replacement, see internal/tools/repo/homes.go on templates.
func (p *Scaffold) fill(folder string) error {
	files, err := fs.Glob(scaffold, "scaffold/go/*.tmpl")
	if err != nil {
		return err
	}
	said := strings.NewReplacer("{{.Name}}", p.Name, "{{.Function}}", p.Function, "{{.GoVersion}}", p.GoVersion)
	for _, file := range files {
		text, err := scaffold.ReadFile(file)
		if err != nil {
			return err
		}
		name := strings.TrimSuffix(path.Base(file), ".tmpl")
		if name == "gitignore" {
			name = ".gitignore"
		}
		if err := os.WriteFile(filepath.Join(folder, name), []byte(said.Replace(string(text))), 0o644); err != nil {
			return err
		}
	}
	if err := os.CopyFS(filepath.Join(folder, sdkFolder, "sdk"), sdk.Source()); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, sdkFolder, "go.mod"), []byte(sdk.GoMod), 0o644)
}
