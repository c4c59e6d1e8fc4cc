package deploy_test

import (
	"context"
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestDashboardRoutesOnARunningJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(1, "out", "dead"))
		c.Sample, c.Modules["m"] = true, runtimetest.Module{{Type: "t/a", States: []string{"n:int64"}, Run: func(c *runtimetest.Call) error {
			c.SetInt(0, 7)
			c.SendLater("t/a", c.Key, nil, time.Hour.Milliseconds(), "again")
			return nil
		}}}
		c.Start()
		c.Ready()
		c.Deploy(c.Job("j", "m", 1))
		api, err := deploy.New(deploy.Config{}, c.Jobs)
		if err != nil {
			t.Fatal(err)
		}
		expect := func(method, path, body string, status int, want string) []byte {
			t.Helper()
			w := httptest.NewRecorder()
			if api.ServeHTTP(w, httptest.NewRequest(method, "/v1/"+path, strings.NewReader(body))); w.Code != status || !strings.Contains(w.Body.String(), want) {
				t.Fatalf("%s %s: %d %s; want %d with %s", method, path, w.Code, w.Body, status, want)
			}
			return w.Body.Bytes()
		}
		const address, keyBytes = "?function=t/a&key=%FF%2B%26", `"keyBytes":"/ysm"`
		expect("GET", "jobs/j/timeline"+address, "", 200, `"invocations":[]`)
		expect("GET", "jobs/j/heat", "", 200, `"keys":[]`)
		c.Call("t/a", "\xff+&", "")
		time.Sleep(5 * time.Second)
		for path, want := range map[string]string{
			"overview": `"invocationRate":0.2`, "overview?job=other": "[]", "jobs/j/checkpoint-stats": `"sealMillis"`,
			"jobs/j/metrics": `"running":true`, "jobs/j/metrics?after=2100-01-01T00:00:00Z": `"points":[]`,
			"jobs/j/heat": keyBytes, "jobs/j/timeline" + address: keyBytes, "jobs/j/state/t/a/-" + address: keyBytes,
			"jobs/j/keys?function=t/a&contains=%FF": keyBytes,
		} {
			expect("GET", path, "", 200, want)
		}
		for path, status := range map[string]int{
			"other/heat": 404, "j/metrics?after=noon": 422, "j/timeline?function=t/b&key=x": 404, "j/timeline?function=t&key=x": 422,
			"j/timeline?function=t/a": 422, "j/keys?function=t/a&cursor=!": 400, "j/state/t/a/-?key=": 422, "j/state/t/a/x" + address: 404,
		} {
			expect("GET", "jobs/"+path, "", status, "")
		}
		timer := func(want string) string {
			var view jobmanager.PendingView
			if err := json.Unmarshal(expect("GET", "jobs/j/timers"+address, "", 200, want), &view); err != nil {
				t.Fatal(err)
			}
			return "jobs/j/timers/" + view.Items[0].ID + address
		}
		expect("PUT", timer("again"), `{}`, 422, "due")
		expect("PUT", timer("again"), `{"due":"2001-02-03T00:00:00Z"}`, 204, "")
		expect("DELETE", timer("2001-02-03"), "", 204, "")
		expect("GET", "jobs/j/timers"+address, "", 200, `"items":[]`)
		expect("GET", "jobs/j/events", "", 200, "requested by 192.0.2.1")
	})
}

// twoNamespaces is a controller with a job in each of two namespaces.
type twoNamespaces struct{ *jobmanager.Manager }

func (twoNamespaces) Overview(context.Context, string) ([]jobmanager.JobSummary, error) {
	return []jobmanager.JobSummary{{Name: "hidden", Namespace: "default"}, {Name: "own", Namespace: "other"}}, nil
}

func TestOverviewHidesOtherNamespaces(t *testing.T) {
	p := newProtectedAPI(t)
	store, err := access.OpenStore(t.Context(), &p.storage)
	if err != nil {
		t.Fatal(err)
	}
	authenticator, err := access.NewAuthenticator(p.admin, store, nil)
	if err != nil {
		t.Fatal(err)
	}
	config := deploy.Config{Access: &deploy.Access{Authenticator: authenticator, Admission: &access.Admission{Store: store}}}
	if p.api, err = deploy.New(config, twoNamespaces{}); err != nil {
		t.Fatal(err)
	}
	got := p.send(p.tokens[access.Grant{Role: "viewer", Namespace: "other"}], "GET", "/v1/overview", "").Body.String()
	if !strings.Contains(got, `"own"`) || strings.Contains(got, "hidden") {
		t.Error(got)
	}
}
