package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/cmd/weir/internal/project"
)

func TestSDKUpdateKeepsEveryUserFile(t *testing.T) {
	manifests := map[string]string{"go": "go.mod", "rust": "Cargo.toml", "typescript": "package.json"}
	for _, language := range project.Languages() {
		t.Run(language, func(t *testing.T) {
			a, manifest := newApp(t, language), manifests[language]
			read := func(folder, name string) string { return string(readFile(t, filepath.Join(a.dir, folder, name))) }
			original, backups := read("weir-sdk", manifest), []string{".weir-sdk-backup-1", ".weir-sdk-backup-2"}
			for _, backup := range backups {
				wantParts(t, a.weir(t, "sdk", "update"), "up to date")
				write(t, a.dir, "weir-sdk/"+manifest, backup)
				write(t, a.dir, "weir-sdk/extra", backup)
				wantParts(t, a.weir(t, "sdk", "update"), "updated", backup, "extra is not part of this SDK")
			}
			if _, err := os.Stat(filepath.Join(a.dir, "weir-sdk/extra")); err == nil || read("weir-sdk", manifest) != original {
				t.Error("the SDK was not replaced")
			}
			for _, backup := range backups {
				if read(backup, manifest) != backup || read(backup, "extra") != backup {
					t.Errorf("%s lacks the user's changes", backup)
				}
			}
		})
	}
}

func TestSDKUpdateRefusesALinkAndCreatesAMissingCopy(t *testing.T) {
	a := &app{dir: t.TempDir()}
	wantParts(t, a.fails(t, "sdk", "update"), "there is no main.go", "weir sdk update --python")
	write(t, a.dir, "main.go", "")
	link := filepath.Join(a.dir, "weir-sdk")
	if err := os.Symlink(t.TempDir(), link); err != nil {
		t.Fatal(err)
	}
	wantParts(t, a.fails(t, "sdk", "update"), "is a link")
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	wantParts(t, a.weir(t, "sdk", "update"), "updated")
	wantParts(t, a.weir(t, "sdk", "update"), "up to date")
}

func TestAMissingToolchainIsExplained(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	wantParts(t, newApp(t, "go").fails(t, "build"), "the go command is not installed", "go.dev/dl")
	wantParts(t, newApp(t, "rust").fails(t, "build"), "the cargo command is not installed", "rustup target add")
}

func TestACrateWithoutTheSDKIsNotRebuilt(t *testing.T) {
	s := shellIn(t.TempDir(), nil)
	write(t, s.dir, "module.yaml", "kind: weir.v1/module\nspec: {file: app.wasm}\n")
	for manifest, want := range map[string]bool{"[package]": false, `weir-sdk = { path = ".." }`: true} {
		write(t, s.dir, "Cargo.toml", manifest)
		if p, err := project.Load(s.env(), s.dir); err != nil || p.Modules[0].Source != want {
			t.Errorf("%s: plan %+v, error %v", manifest, p, err)
		}
	}
}

const zoneFunction = `package main

import (
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

type Request struct {
	Zone  string
	Extra *struct{}
}

func init() {
	weir.Handle("example/app", func(c *weir.Call, r Request) error {
		zone, err := time.LoadLocation(r.Zone)
		if err != nil {
			return err
		}
		return c.ReplyString(time.Unix(0, 0).In(zone).Format("15:04 MST"))
	})
}

func main() {}
`

func TestGoBuildsAddTimeZonesAndPrintNotes(t *testing.T) {
	a := newApp(t, "go")
	counter := string(readFile(t, filepath.Join(a.dir, "main.go")))
	write(t, a.dir, "main.go", zoneFunction)
	wantParts(t, a.weir(t, "build"), "\nnote ", "has elements of size 0")
	a.startDev(t)
	a.await(t, "note")
	a.want(t, "01:00 CET", "invoke", "example/app", "k", `{"Zone":"Europe/Berlin"}`)
	wantParts(t, a.weir(t, "deploy", "app.wasm"), "has elements of size 0")
	a.dev.end()

	write(t, a.dir, "main.go", counter)
	a.weir(t, "build")
	if strings.Contains(string(readFile(t, filepath.Join(a.dir, "app.wasm"))), "Europe/Berlin") {
		t.Error("a module that loads no zone contains the zone database")
	}
}
