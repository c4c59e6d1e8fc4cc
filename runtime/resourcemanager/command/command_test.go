package command_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/resourcemanager/command"
	"github.com/weir-run/weir/runtime/resourcemanager/drivertest"
)

func driver(t *testing.T, log *strings.Builder, start, stop string) *command.Driver {
	t.Helper()
	d, err := command.New(command.Config{Start: start, Stop: stop, Slots: 3, Log: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// The platform is a directory, with a subdirectory for each running TaskManager.
func TestADriverOfCommandsKeepsTheContract(t *testing.T) {
	drivertest.Run(t, func(t *testing.T) drivertest.Platform {
		dir := t.TempDir()
		at := func(name string) string { return filepath.Join(dir, name) }
		return drivertest.Platform{
			Open: func() resourcemanager.Driver {
				return driver(t, &strings.Builder{},
					`sh -c 'mkdir "$0" 2>&- && echo >>"$0.begun" || test -d "$0"' '`+dir+`/{name}'`, `rm -rf '`+dir+`/{name}'`)
			},
			Await: func(name string, running bool) {
				if _, err := os.Stat(at(name)); (err == nil) != running {
					t.Errorf("%s: %v; want it to run: %v", name, err, running)
				}
			},
			Begun: func(name string) int {
				text, err := os.ReadFile(at(name) + ".begun")
				if err != nil && !errors.Is(err, os.ErrNotExist) {
					t.Fatal(err)
				}
				return len(text)
			},
		}
	})
}

func TestACommandIsWordsAndNoShell(t *testing.T) {
	log := &strings.Builder{}
	d := driver(t, log, `printf <%s> a'  'b "" 'it is "{name}"' {slots}{slots} $HOME;true`, "true {name}")
	if err := d.Start(t.Context(), "tm 1"); err != nil {
		t.Fatal(err)
	}
	if want := `output="<a  b><><it is \"tm 1\"><33><$HOME;true>"`; !strings.Contains(log.String(), want) {
		t.Errorf("%s is not in %s", want, log)
	}
}

func TestWhatACommandThatFailsHasSaidLastIsInItsError(t *testing.T) {
	d := driver(t, &strings.Builder{}, `sh -c 'yes | head -c 100000; echo no such pool: {name}; exit 3'`, "/no/such/command {name}")
	err := d.Start(t.Context(), "tm")
	if err == nil || !strings.Contains(err.Error(), "exit status 3") || !strings.HasSuffix(err.Error(), "no such pool: tm") || len(err.Error()) > 5000 {
		t.Errorf("%v", err)
	}
	if err := d.Stop(t.Context(), "tm"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%v", err)
	}
}

func TestACommandThatHangsEndsWithItsCall(t *testing.T) {
	began := filepath.Join(t.TempDir(), "began")
	if err := syscall.Mkfifo(began, 0o600); err != nil {
		t.Fatal(err)
	}
	d := driver(t, &strings.Builder{}, `sh -c 'echo $$ >"$0"; exec sleep 1000' `+began+" {name}", "true {name}")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error)
	go func() { ended <- d.Start(ctx, "tm") }()
	if _, err := os.ReadFile(began); err != nil { // blocks until the command runs
		t.Fatal(err)
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
}

func TestATemplateThatCannotWorkIsRefused(t *testing.T) {
	for template, want := range map[string]string{
		"":                     "the command is empty",
		"  ":                   "the command is empty",
		"systemctl start weir": "missing {name}",
		"run '{name}":          "unterminated quote",
		"run {name} {cores}":   "unknown placeholder {cores}; want {name} or {slots}",
	} {
		for _, c := range []command.Config{{Start: template, Stop: "true {name}"}, {Start: "true {name}", Stop: template}} {
			if _, err := command.New(c); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v", template, err)
			}
		}
	}
	if _, err := command.New(command.Config{Start: `nomad {"a": 1} {name}`, Stop: "true {name}"}); err != nil {
		t.Errorf("braces of others: %v", err)
	}
}
