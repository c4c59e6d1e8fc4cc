package deploy_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/base/turns"
)

func TestEachNamespaceEvictsItsOldestUnusedModules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 6 << 20
		m, digests := open(t, t.TempDir()), map[string]string{}
		upload := func(namespace, name string) (endRequest func()) {
			ctx, cancel := context.WithCancel(turns.For(t.Context(), namespace))
			u, err := m.Put(ctx, strings.NewReader("\x00asm "+name+strings.Repeat(" ", size-100)))
			if digests[name] = u.Digest; err != nil {
				t.Fatal(err)
			}
			return func() { cancel(); time.Sleep(time.Second) }
		}
		expect := func(want string) {
			t.Helper()
			time.Sleep(time.Second)
			for name, digest := range digests {
				if got := m.Has(digest); got != strings.Contains(want, name) {
					t.Fatalf("module %s stored: %v; want only %s", name, got, want)
				}
			}
		}
		upload("ci", "deployed")()
		users := map[string][]string{digests["deployed"]: {"ci"}}
		c := deploy.ModuleCollector{Modules: m, Limit: 3 * size, Log: slog.New(slog.DiscardHandler),
			Users: func(context.Context) (map[string][]string, error) { return users, nil }}
		go func() { _ = c.Run(t.Context()) }()
		upload("quiet", "shared")()
		upload("ci", "shared")()
		endDeployment := upload("ci", "deploying")
		time.Sleep(time.Second)
		for _, name := range []string{"b1", "b2", "b3", "b4", "b5"} {
			upload("ci", name)()
		}
		expect("deployed shared deploying b3 b4 b5")
		endDeployment()
		expect("deployed shared deploying b4 b5")

		time.Sleep(11 * time.Minute)
		upload("ci", "tried")()
		time.Sleep(2 * time.Minute)
		upload("ci", "fix")()
		m.DiskShort()
		expect("deployed fix")
		if got := m.Usage(); got["ci"]/(size-100) != 2 || got["quiet"] != 0 {
			t.Errorf("usage %v, want two modules of ci", got)
		}
	})
}
