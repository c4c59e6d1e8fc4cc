package modulecache

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestARefusedModuleSaysSoOnceAndWhereToReadOn(t *testing.T) {
	c, _ := cacheOf(t, "")
	_, err := c.prepare(t.Context(), readFile(t, filepath.Join("..", "..", "..", "..", "functions", "wasm", "testdata", "refused", "start-trap.wasm")))
	var p *router.Problem
	if !errors.As(err, &p) {
		t.Fatal(err)
	}
	const want = "init-failed: initialisation: guest trapped: unreachable; fix the module's start-up code"
	if !strings.HasPrefix(p.Detail, want) || p.Type != "module-refused" || p.Docs != "docs/reference/errors.md#module-refused" {
		t.Errorf("%+v, want %s", p, want)
	}
}

func TestACallThatBreaksALimitNamesItsSetting(t *testing.T) {
	for kind, want := range map[error]string{wasm.ErrFuel: "limits.time in module.yaml", wasm.ErrMemory: "limits.memory in module.yaml"} {
		if got := limitHint(&wasm.Failure{Kind: kind}); !strings.Contains(got, want) {
			t.Errorf("%v: %q, want %q in it", kind, got, want)
		}
	}
	if got := limitHint(&wasm.Failure{Kind: wasm.ErrTrap}); got != "" {
		t.Errorf("a trap: %q", got)
	}
}

func TestATaskManagerGivesUpCopiesOfModulesThatItHasNotUsedForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, storage := t.TempDir(), &checkpoint.MemoryStorage{}
		modules, err := deploy.OpenModules(dir, func(context.Context, []byte) (*functions.Description, error) { return &functions.Description{}, nil })
		if err != nil {
			t.Fatal(err)
		}
		cache, names := newCache(nil, false, slog.New(slog.DiscardHandler)), map[string]string{}
		var used *loadedModule // the last
		for _, name := range []string{"alone", "idle", "used"} {
			stored, err := modules.Put(t.Context(), strings.NewReader("\x00asm"+name))
			if err == nil {
				_, err = modules.Describe(t.Context(), stored.Digest) // which dates its file by this clock
			}
			if err != nil {
				t.Fatal(err)
			}
			modules.Share(storage) // not the first
			names[stored.Digest] = name
			used = &loadedModule{key: moduleKey{digest: stored.Digest}}
			cache.loaded[used.key] = used
		}
		cache.store = modules
		var left []string
		err = modules.AlsoSweep(func(stored map[string]bool, _ time.Time) {
			left = nil
			for digest := range stored {
				left = append(left, names[digest])
			}
			slices.Sort(left)
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, day := range []struct {
			users int
			takes time.Duration
			want  string
		}{{1, evictAfter - evictEvery, "alone idle used"}, {1, evictAfter, "alone used"}, {0, evictAfter - evictEvery, "alone used"}, {0, evictAfter, "alone"}} {
			used.users = day.users
			ctx, cancel := context.WithTimeout(t.Context(), day.takes+time.Second)
			if err := (Evictor{cache}).Run(ctx); err != nil || strings.Join(left, " ") != day.want {
				t.Errorf("left are %v, want %s; error %v", left, day.want, err)
			}
			cancel()
		}
	})
}

func TestProfilesTellJobsAndFunctionsApart(t *testing.T) {
	module := &labelled{}
	load := profiled(func(context.Context, *functions.Module) (taskmanager.Module, error) { return module, nil })
	name := functions.TypeName{Namespace: "example", Name: "greeter"}
	ctx := pprof.WithLabels(t.Context(), pprof.Labels("job", "job"))
	made, err := load(ctx, &functions.Module{Description: &functions.Description{Functions: []functions.FunctionSpec{{Type: name}}}})
	if err != nil {
		t.Fatal(err)
	}
	invoker, err := made.NewInvoker(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := invoker.Call(nil, 0, 0); err != nil {
		t.Fatal(err)
	}
	if want := `# labels: {"function":"example/greeter", "job":"job"}`; !strings.Contains(module.profile, want) {
		t.Errorf("%s is not in the profile of a call:\n%s", want, module.profile)
	}
}

// labelled is a module that takes a profile of its own call.
type labelled struct{ profile string }

func (l *labelled) NewInvoker(func(int, []byte)) (taskmanager.Invoker, error) { return l, nil }
func (l *labelled) Close()                                                    {}
func (l *labelled) Call([]byte, int64, uint64) ([]byte, error) {
	var b strings.Builder
	err := pprof.Lookup("goroutine").WriteTo(&b, 1)
	l.profile = b.String()
	return nil, err
}
