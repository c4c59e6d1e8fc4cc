package enduser

import (
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
)

func TestLimiterRefills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimiter[string](2, 10*time.Second)
		for i, step := range [][2]time.Duration{{0, 0}, {0, 0}, {0, 5}, {4, 1}, {1, 0}, {0, 5}, {100, 0}, {0, 0}, {0, 5}} {
			time.Sleep(step[0] * time.Second)
			if wait := l.take("ann"); wait != step[1]*time.Second {
				t.Errorf("step %d: wait %v, want %d s", i, wait, step[1])
			}
		}
	})
}

func TestTestTokenNeedsItsJobAndExpiresInTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := &functions.Job{Name: "shop"}
		job.HTTP.Auth = functions.EndUserAuth{Issuer: "http://127.0.0.1", Audience: "app"}
		dev, err := access.OpenTestIssuer(filepath.Join(t.TempDir(), "key"))
		if err != nil {
			t.Fatal(err)
		}
		token, err := dev.Issue(job, "ann", nil, time.Now().Add(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		policy := func(name string, test *access.TestIssuer) *Policy {
			return newPolicy(access.EndUserConfig{Test: test, Log: slog.Default()}, router.Policy{HTTPPolicy: job.HTTP.HTTPPolicy, Job: name}, "", nil)
		}
		want := func(p *Policy, want error) {
			t.Helper()
			if _, err := p.Authenticate(t.Context(), []byte("bearer "+token)); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		own := policy("shop", dev)
		want(own, nil)
		want(policy("other", dev), access.ErrUnauthenticated)
		want(policy("shop", nil), access.ErrUnauthenticated)
		time.Sleep(time.Minute)
		want(own, access.ErrUnauthenticated)
	})
}
