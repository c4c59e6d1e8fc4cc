package deploy_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestAProcessWithoutJobsTellsHowItIs(t *testing.T) {
	var away error
	metrics := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("up 1")) })
	h := deploy.Status(deploy.Config{Release: deploy.Release{Version: "7", DataPlane: "here"}, Metrics: metrics}, func(context.Context) error { return away })
	for _, c := range []struct {
		path   string
		away   error
		status int
		want   string
	}{
		{"/healthz", errors.New("gone"), 200, `"ok"`}, {"/readyz", nil, 200, `"ok"`}, {"/readyz", errors.New("gone"), 503, "gone"},
		{"/v1/version", nil, 200, `"dataPlane":"here"`}, {"/metrics", nil, 200, "up 1"}, {"/v1/jobs", nil, 404, "no-such-route"},
	} {
		away = c.away
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, c.path, nil))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s: %d %s", c.path, w.Code, w.Body)
		}
	}
}

func TestAJobManagerThatStandsBySaysWhoLeads(t *testing.T) {
	var leader *jobmanager.Leadership
	var problem error
	h := deploy.Standby(deploy.Config{}, func(context.Context) (*jobmanager.Leadership, error) { return leader, problem })
	ask := func(method, path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(method, path, nil))
		return w
	}
	if w := ask(http.MethodGet, "/healthz"); w.Code != 200 {
		t.Errorf("/healthz: %d", w.Code)
	}
	for want, set := range map[string]func(){
		"no leader has been elected yet":                func() { leader, problem = nil, nil },
		"leadership 7 began":                            func() { leader, problem = &jobmanager.Leadership{Number: 7, Control: "host-2:8088"}, nil },
		"host-2:8088":                                   func() { leader, problem = &jobmanager.Leadership{Number: 7, Control: "host-2:8088"}, nil },
		"cannot determine the leader: the disk is away": func() { leader, problem = nil, errors.New("the disk is away") },
	} {
		set()
		for _, path := range []string{"/readyz", "/v1/jobs", "/in/default/x/y/k"} {
			if w := ask(http.MethodPost, path); path != "/readyz" && (w.Code != 503 || !strings.Contains(w.Body.String(), want) || !strings.Contains(w.Body.String(), "not-leader")) {
				t.Errorf("%s: %d %s", path, w.Code, w.Body)
			}
		}
		if w := ask(http.MethodGet, "/readyz"); w.Code != 503 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("/readyz: %d %s", w.Code, w.Body)
		}
	}
}

func TestAStandbyTellsEndUsersToRetry(t *testing.T) {
	h := deploy.Standby(deploy.Config{Access: &deploy.Access{}}, func(context.Context) (*jobmanager.Leadership, error) {
		return &jobmanager.Leadership{Control: "host-2:8088"}, nil
	})
	for _, path := range []string{"/in/a/b/k", "/n/ads/in/a/b/k", "/hooks/job/id"} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, nil))
		if w.Code != 503 || w.Header().Get("Access-Control-Allow-Origin") != "*" || strings.Contains(w.Body.String(), "host-2") {
			t.Errorf("%s: %d %v %s", path, w.Code, w.Header(), w.Body)
		}
	}
}
