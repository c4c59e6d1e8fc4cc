package deploy_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestTheCollectorDeletesOnlyModulesUnusedForAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, storage, digests := open(t, t.TempDir()), &checkpoint.MemoryStorage{}, map[string]string{}
		m.Share(storage)
		upload := func(name string) {
			u, err := m.Put(t.Context(), strings.NewReader("\x00asm "+name))
			if digests[name] = u.Digest; err != nil {
				t.Fatal(err)
			}
		}
		expect := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			for name, digest := range digests {
				if got := m.Has(digest); got != strings.Contains(want, name) {
					t.Fatalf("module %s stored: %v; want only %s", name, got, want)
				}
			}
		}
		upload("deployed")
		upload("abandoned")
		upload("renewed")
		keep := map[string]bool{digests["deployed"]: true}
		var failing atomic.Bool
		c := deploy.ModuleCollector{Modules: m, Log: slog.New(slog.DiscardHandler), InUse: func(context.Context) (map[string]bool, error) {
			if failing.Load() {
				return nil, errors.New("not the leader")
			}
			return keep, nil
		}}
		go func() { _ = c.Run(t.Context()) }()
		expect(55*time.Minute, "deployed abandoned renewed")
		upload("renewed")
		expect(30*time.Minute, "deployed renewed")
		failing.Store(true)
		expect(3*time.Hour, "deployed renewed")
		failing.Store(false)
		expect(10*time.Minute, "deployed")
		upload("abandoned")
		if shared, err := storage.List(t.Context(), "modules/"); err != nil || len(shared) != 2 {
			t.Errorf("shared modules: %v, %v", shared, err)
		}
	})
}

func TestASingleServerSoonDeletesWhatEarlierRunsLeftUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := open(t, t.TempDir())
		upload := func(name string) string {
			u, err := m.Put(t.Context(), strings.NewReader("\x00asm "+name))
			if err == nil {
				_, err = m.Describe(t.Context(), u.Digest) // which dates its file by this clock
			}
			if err != nil {
				t.Fatal(err)
			}
			return u.Digest
		}
		deployed, left := upload("deployed"), upload("left")
		time.Sleep(2 * time.Hour)
		recent := upload("recent")
		c := deploy.ModuleCollector{Modules: m, Log: slog.New(slog.DiscardHandler), InUse: func(context.Context) (map[string]bool, error) {
			return map[string]bool{deployed: true}, nil
		}}
		go func() { _ = c.Run(t.Context()) }()
		time.Sleep(2 * time.Minute)
		if !m.Has(deployed) || m.Has(left) || !m.Has(recent) {
			t.Errorf("deployed: %v, left: %v, recent: %v", m.Has(deployed), m.Has(left), m.Has(recent))
		}
	})
}

func TestATaskManagerEvictsItsCopyOfACollectedModule(t *testing.T) {
	m, storage, ctx := open(t, t.TempDir()), &checkpoint.MemoryStorage{}, t.Context()
	private, privateErr := m.Put(ctx, strings.NewReader("\x00asm never shared"))
	m.Share(storage)
	shared, sharedErr := m.Put(ctx, strings.NewReader("\x00asm shared"))
	err := errors.Join(privateErr, sharedErr, m.Evict(ctx, nil, time.Time{}),
		storage.Delete(ctx, "modules/"+strings.TrimPrefix(shared.Digest, "sha256:")+".wasm"), m.Evict(ctx, nil, time.Now().Add(time.Hour)))
	if err != nil || !m.Has(private.Digest) || m.Has(shared.Digest) {
		t.Errorf("has the only copy: %v, has the collected one: %v, error %v", m.Has(private.Digest), m.Has(shared.Digest), err)
	}
}
