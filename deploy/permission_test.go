package deploy_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/deploy/deploytest"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// inDefault is a controller whose jobs and savepoints all belong to the namespace "default".
type inDefault struct{ *deploytest.Controller }

func (inDefault) Job(context.Context, string) (jobmanager.JobView, error) {
	return jobmanager.JobView{Namespace: "default"}, nil
}

func (inDefault) Savepoint(context.Context, string) (jobmanager.SavepointView, error) {
	return jobmanager.SavepointView{Namespace: "default"}, nil
}

func (inDefault) Logs(ctx context.Context, _ string, follow bool, _ func(jobmanager.LogLine) bool) error {
	if follow {
		<-ctx.Done()
	}
	return nil
}

// countingStorage counts new files, and can refuse those of the audit log.
type countingStorage struct {
	checkpoint.MemoryStorage
	created   int
	auditFull bool
	released  bool
}

func (s *countingStorage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if s.created++; s.auditFull && !s.released && strings.Contains(name, "audit") {
		return errors.New("disk full")
	}
	return s.MemoryStorage.Create(ctx, name, write)
}

// Release and Refill make the storage its own reserve.
func (s *countingStorage) Release() { s.released = true }
func (s *countingStorage) Refill()  { s.released = false }

type protectedAPI struct {
	api     *deploy.API
	storage countingStorage
	tokens  map[access.Grant]string
	admin   string
}

func newProtectedAPI(t *testing.T) *protectedAPI {
	p := &protectedAPI{tokens: map[access.Grant]string{}, admin: "the-first-admin-token"}
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	store, err := access.OpenStore(t.Context(), &p.storage)
	check(err)
	authenticator, err := access.NewAuthenticator(p.admin, store, nil)
	check(err)
	modules, err := deploy.OpenModules(t.TempDir(), prepare)
	check(err)
	invoke, err := httpio.NewHandler(httpio.Config{Authenticator: authenticator}, func(context.Context, *router.Call) (router.Answer, error) {
		return router.Answer{Status: http.StatusOK}, nil
	})
	check(err)
	p.api, err = deploy.New(deploy.Config{
		Modules: modules, Invoke: invoke, Metrics: http.NotFoundHandler(), Reserve: &p.storage,
		Access: &deploy.Access{Authenticator: authenticator, Admission: &access.Admission{Store: store}},
	}, inDefault{&deploytest.Controller{}})
	check(err)
	for _, namespace := range []string{"default", "other", "*"} {
		for _, role := range []string{"invoker", "viewer", "deployer", "admin"} {
			var created deploy.CreatedToken
			w := p.send(p.admin, "POST", "/v1/tokens", `{"name":"`+role+`","role":"`+role+`","namespace":"`+namespace+`"}`)
			if check(json.Unmarshal(w.Body.Bytes(), &created)); created.Secret == "" {
				t.Fatal(w.Body)
			}
			p.tokens[created.Grant] = created.Secret
		}
	}
	return p
}

func (p *protectedAPI) send(token, method, path, body string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	p.api.ServeHTTP(w, r)
	return w
}

type documentedPermission struct{ Role, Scope string }

func (d documentedPermission) allows(g access.Grant) bool {
	holders := map[string][]access.Role{
		"invoker": {"invoker", "deployer", "admin"}, "viewer": {"viewer", "deployer", "admin"}, "deployer": {"deployer", "admin"}, "admin": {"admin"},
	}
	return d.Scope == "open" || d.Scope == "authenticated" ||
		slices.Contains(holders[d.Role], g.Role) && (g.Namespace == "*" || d.Scope == "any" || d.Scope != "cluster" && g.Namespace == "default")
}

// The fake clock skips the delay after each unknown token.
func TestEveryRouteRoleAndNamespace(t *testing.T) { synctest.Test(t, testEveryRouteRoleAndNamespace) }

func testEveryRouteRoleAndNamespace(t *testing.T) {
	p := newProtectedAPI(t)
	p.api.EndStreams()
	var document struct {
		Paths map[string]map[string]struct {
			Needs documentedPermission `json:"x-weir-permission"`
		}
	}
	if err := json.Unmarshal(p.send(p.admin, "GET", "/v1/openapi.json", "").Body.Bytes(), &document); err != nil || len(document.Paths) < 40 {
		t.Fatalf("the document has %d paths: %v", len(document.Paths), err)
	}
	for _, path := range []string{"/v1/quotas/{namespace}", "/v1/policies/{namespace}"} {
		if got := document.Paths[path]["put"].Needs; got != (documentedPermission{"admin", "cluster"}) {
			t.Errorf("PUT %s needs %v, so a namespace could raise its own limits", path, got)
		}
	}
	for template, operations := range document.Paths {
		path := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(template, "default")
		for method, op := range operations {
			method = strings.ToUpper(method)
			for _, token := range []string{"", "weir_unknown", "a.b.c"} {
				w := p.send(token, method, path, "")
				if refused := w.Code == 401 && w.Header().Get("WWW-Authenticate") != ""; refused == (path == "/healthz" || path == "/readyz") {
					t.Errorf("%s %s with token %q: %d", method, path, token, w.Code)
				}
			}
			for grant, token := range p.tokens {
				before := p.storage.created
				w := p.send(token, method, path, "")
				hidden := strings.Contains(w.Body.String(), `\"default\" does not exist; see weir`)
				allowed := op.Needs.allows(grant)
				if refused := w.Code == 401 || w.Code == 403 || hidden; refused == allowed {
					t.Errorf("%s %s needs %v; %v got %d %s", method, path, op.Needs, grant, w.Code, w.Body)
				}
				changes := method != "GET" && (op.Needs.Role == "deployer" || op.Needs.Role == "admin")
				if audited := p.storage.created > before; audited != (allowed && changes) {
					t.Errorf("%s %s by %v: audited = %v", method, path, grant, audited)
				}
			}
		}
	}
}

func TestNoChangeWithoutAnAuditEntry(t *testing.T) {
	p := newProtectedAPI(t)
	p.storage.auditFull = true
	if w := p.send(p.admin, "POST", "/v1/tokens", `{"name":"unrecorded","role":"admin","namespace":"*"}`); w.Code != 503 {
		t.Errorf("got %d %s, want 503", w.Code, w.Body)
	}
	if list := p.send(p.admin, "GET", "/v1/tokens", "").Body.String(); strings.Contains(list, "unrecorded") {
		t.Errorf("the token was created: %s", list)
	}
}

func TestCleanupOnAFullDiskUsesTheReserve(t *testing.T) {
	p := newProtectedAPI(t)
	p.storage.auditFull = true
	for path, method := range map[string]string{
		"/v1/tokens/other/viewer": "DELETE", "/v1/savepoints/old": "DELETE", "/v1/jobs/old": "DELETE",
		"/v1/jobs/old:cancel": "POST", "/v1/jobs/old:discard-output": "POST",
	} {
		w := p.send(p.admin, method, path, "")
		if log := p.send(p.admin, "GET", "/v1/audit", "").Body.String(); !strings.Contains(log, path+`","status"`) || p.storage.released {
			t.Errorf("%s has no audited outcome, or kept the reserve: %d %s", path, w.Code, w.Body)
		}
	}
}

func TestAuditOmitsMisplacedTokens(t *testing.T) {
	p := newProtectedAPI(t)
	p.send(p.admin, "DELETE", "/v1/tokens/other/"+p.tokens[access.Grant{Role: "viewer", Namespace: "other"}]+"?access_token="+p.admin, "")
	if log := p.send(p.admin, "GET", "/v1/audit", "").Body.String(); !strings.Contains(log, `"target":"/v1/tokens/other/weir_(hidden)","status":404`) {
		t.Errorf("audit log: %s", log)
	}
}

func TestRevocationEndsAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, status := newProtectedAPI(t), make(chan int)
		go func() {
			status <- p.send(p.tokens[access.Grant{Role: "viewer", Namespace: "default"}], "GET", "/v1/jobs/a/logs?follow=true", "").Code
		}()
		synctest.Wait()
		p.send(p.admin, "DELETE", "/v1/tokens/default/viewer", "")
		select {
		case code := <-status:
			if code != 200 {
				t.Errorf("the stream began with %d", code)
			}
		case <-time.After(time.Minute):
			t.Fatal("the stream outlived its token")
		}
	})
}
