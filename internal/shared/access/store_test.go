package access

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

type outage struct {
	checkpoint.MemoryStorage
	down atomic.Bool
}

func (o *outage) Refresh(context.Context, string) error {
	if o.down.Load() {
		return errors.New("unavailable")
	}
	return nil
}

func TestFollowerTracksTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := &outage{}
		leader, follower := open(t, storage), open(t, storage)
		go follower.store.Run(t.Context(), slog.New(slog.DiscardHandler))
		secret, err := leader.store.CreateToken(t.Context(), leader.admin, Token{Name: "ci", Grant: Grant{Invoker, "a"}})
		wantErr(t, err, nil)
		login(t, follower, secret, nil)

		storage.down.Store(true)
		time.Sleep(maxStaleness - time.Second)
		login(t, follower, secret, nil)
		time.Sleep(refreshInterval)
		login(t, follower, secret, ErrUnavailable)
		login(t, follower, adminToken, nil)

		storage.down.Store(false)
		wantErr(t, leader.store.RevokeToken(t.Context(), leader.admin, "a", "ci"), nil)
		time.Sleep(refreshInterval)
		login(t, follower, secret, ErrUnauthenticated)
	})
}

func TestPolicyDefaults(t *testing.T) {
	storage := &checkpoint.MemoryStorage{}
	store := open(t, storage).store
	wantErr(t, store.SetPolicy(t.Context(), AllNamespaces, Policy{Host: {}, Broker: nil}), nil)
	wantErr(t, store.SetPolicy(t.Context(), "a", Policy{Host: {"a.test:*"}}), nil)
	for _, bad := range []Policy{{"topics": nil}, {Host: {"https://a.test"}}, {Host: {"a.test"}}, {File: {"a"}}, {Secret: {"KEY"}}, {ReadTopic: {"*-a"}}} {
		wantErr(t, store.SetPolicy(t.Context(), "a", bad), ErrInvalid)
	}
	a := Admission{open(t, storage).store, Environment{InputDir: "/input", OwnTopics: []string{"checkpoints"}}}
	wantErr(t, a.Effective("a").Check(Host, "a.test:1"), nil)
	wantErr(t, a.Effective("b").Check(Host, "a.test:1"), ErrForbidden)
	wantErr(t, a.Effective("a").Check(Broker, "a.test:1"), ErrForbidden)
	wantErr(t, a.Effective("a").Check(File, "/input/a/x"), nil)
	for _, namespace := range []string{"b", ".", ".."} {
		wantErr(t, a.Effective(namespace).Check(File, "/input/a/x"), ErrForbidden)
	}
	for topic, want := range map[string]error{"out": nil, "checkpoints": ErrForbidden, "team-weir-markers": ErrForbidden} {
		wantErr(t, a.Admit(&functions.Job{Egresses: []functions.Egress{{Topic: topic}}}, nil), want)
	}
	wantErr(t, a.Admit(&functions.Job{Namespace: "a"}, &functions.Job{Namespace: "b"}), ErrForbidden)
}

func TestFormat1StaysReadable(t *testing.T) {
	dir := t.TempDir()
	wantErr(t, os.CopyFS(dir, os.DirFS("testdata/v1")), nil)
	a := open(t, checkpoint.DirectoryAsItIs(dir))
	if got := a.store.Tokens(a.admin); !slices.Equal(got, []Token{{Name: "ci", Grant: Grant{Deployer, "ads"}}}) {
		t.Errorf("tokens: %v", got)
	}
	wantErr(t, a.store.Policy("ads").Check(Host, "a.test:443"), nil)
	if entries, err := a.store.Audit().List(t.Context(), a.admin, "", 1); len(entries) != 1 || entries[0].Operation != "set-policy" {
		t.Errorf("audit log: %v, %v", entries, err)
	}
}

func FuzzParseOIDCConfig(f *testing.F) {
	const rules = "\nrules: [{claim: groups, value: dev, role: admin, namespace: a}]"
	f.Add("issuer: https://a.test\naudience: weir" + rules)
	f.Add("issuer: https://a.test" + rules)
	f.Add("issuer: [a]\nrules: a")
	f.Fuzz(func(t *testing.T, source string) {
		if c, err := ParseOIDCConfig([]byte(source)); err == nil && (c.Issuer == "" || c.Audience == "" || len(c.Rules) == 0) {
			t.Errorf("accepted %+v", c)
		}
	})
}

func TestNewTokensWorkAtOnceOnAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := &outage{}
		leader, follower := open(t, storage), open(t, storage)
		for _, name := range []string{"a", "b", "c"} {
			secret, err := leader.store.CreateToken(t.Context(), leader.admin, Token{Name: name, Grant: Grant{Invoker, "a"}})
			wantErr(t, err, nil)
			login(t, follower, secret, nil)
		}
		var callers sync.WaitGroup
		for range 100 {
			callers.Go(func() { login(t, follower, tokenPrefix+"unknown", ErrUnauthenticated) })
		}
		if callers.Wait(); follower.store.onMiss.started.Load() != 4 {
			t.Error("concurrent misses did not share one refresh")
		}
		storage.down.Store(true)
		login(t, follower, tokenPrefix+"unknown", ErrUnavailable)
	})
}
