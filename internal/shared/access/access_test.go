package access

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

const adminToken = "0123456789abcdef"

func wantErr(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func open(t *testing.T, storage checkpoint.Storage) *Authenticator {
	t.Helper()
	tokens, err := OpenStore(t.Context(), storage)
	wantErr(t, err, nil)
	a, err := NewAuthenticator(adminToken+"\n", tokens, nil)
	wantErr(t, err, nil)
	return a
}

func login(t *testing.T, a *Authenticator, secret string, want error) Principal {
	t.Helper()
	p, err := a.Authenticate(t.Context(), []byte("bearer "+secret))
	wantErr(t, err, want)
	return p
}

func TestRoles(t *testing.T) {
	for held, want := range map[Role][]Role{
		Invoker: {Invoker}, Viewer: {Viewer}, Deployer: {Invoker, Viewer, Deployer}, Admin: {Invoker, Viewer, Deployer, Admin}, "": nil,
	} {
		p := Principal{Grants: []Grant{{held, "a"}}}
		for _, role := range []Role{Invoker, Viewer, Deployer, Admin, ""} {
			if p.Can(role, "a") != slices.Contains(want, role) || p.Can(role, "b") || p.Can(role, AllNamespaces) {
				t.Errorf("wrong decision for %q acting as %q", held, role)
			}
		}
	}
}

func TestTokensSurviveFailover(t *testing.T) {
	ctx, storage := t.Context(), &checkpoint.MemoryStorage{}
	old := open(t, storage)
	admin, token := login(t, old, adminToken, nil), Token{Name: "ci", Grant: Grant{Deployer, "a"}}
	secret, err := old.store.CreateToken(ctx, admin, token)
	wantErr(t, err, nil)
	file, err := storage.Open(ctx, changeFile(0))
	wantErr(t, err, nil)
	defer file.Close()
	if data, err := io.ReadAll(io.NewSectionReader(file, 0, file.Size())); err != nil || strings.Contains(string(data), secret) {
		t.Fatalf("stored %s, %v; want only a hash", data, err)
	}

	leader := open(t, storage)
	wantErr(t, login(t, leader, secret, nil).Require(Deployer, "a"), nil)
	_, err = leader.store.CreateToken(ctx, admin, token)
	wantErr(t, err, ErrTokenExists)
	wantErr(t, leader.store.RevokeToken(ctx, admin, "a", "ci"), nil)
	_, err = old.store.CreateToken(ctx, admin, token)
	wantErr(t, err, nil)
	for _, a := range []*Authenticator{old, leader, open(t, storage)} {
		login(t, a, secret, ErrUnauthenticated)
	}

	wantErr(t, storage.Delete(ctx, changeFile(1)), nil)
	_, err = OpenStore(ctx, storage)
	wantErr(t, err, checkpoint.ErrNotExist)
}

func TestNamespaceAdminIsConfined(t *testing.T) {
	a, by := open(t, &checkpoint.MemoryStorage{}), Principal{Grants: []Grant{{Admin, "a"}}}
	for _, namespace := range []string{"b", AllNamespaces} {
		token := Token{Name: "ci", Grant: Grant{Viewer, namespace}}
		_, err := a.store.CreateToken(t.Context(), by, token)
		wantErr(t, err, ErrForbidden)
		_, err = a.store.CreateToken(t.Context(), a.admin, token)
		wantErr(t, err, nil)
		wantErr(t, a.store.RevokeToken(t.Context(), by, namespace, "ci"), ErrForbidden)
	}
	if own, all := a.store.Tokens(by), a.store.Tokens(a.admin); len(own) != 0 || len(all) != 2 {
		t.Errorf("listed %v and %v, want 0 and 2 tokens", own, all)
	}
}

func TestMalformedAndExpiredTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := open(t, &checkpoint.MemoryStorage{})
		secret, err := a.store.CreateToken(t.Context(), a.admin, Token{"ci", Grant{Invoker, "a"}, time.Now().Add(time.Hour)})
		wantErr(t, err, nil)
		for _, header := range []string{"", "Bearer  ", secret, "Basic " + secret, "Bearer " + secret + "x"} {
			if _, err := a.Authenticate(t.Context(), []byte(header)); !errors.Is(err, ErrUnauthenticated) || strings.Contains(err.Error(), secret) {
				t.Errorf("header %q: %v", header, err)
			}
		}
		login(t, a, secret, nil)
		time.Sleep(time.Hour)
		login(t, a, secret, ErrUnauthenticated)
	})
}

func TestPolicy(t *testing.T) {
	policy := Policy{Host: {"*.a.test:443", "db.test:*"}, File: {"/data/a"}, ReadTopic: {"a.*"}, Secret: {"file:/a/*"}}
	for kind, cases := range map[Kind]map[string]bool{
		Host:       {"X.a.test:443": true, "db.test:1": true, "xa.test:443": false, "b,x.a.test:443": false, "x.a.test:80": false, "[::1%.a.test]:443": false},
		File:       {"/data/a/x": true, "/data/ab": false, "/data/a/../b": false, "x": false},
		ReadTopic:  {"a.in": true, "b.in": false},
		WriteTopic: {"a.in": false},
		Secret:     {"file:/a/x": true, "file:/a/../b": false},
	} {
		for name, want := range cases {
			if err := policy.Check(kind, name); (err == nil) != want {
				t.Errorf("%s %q: got %v, want allowed = %v", kind, name, err, want)
			}
		}
	}
}
