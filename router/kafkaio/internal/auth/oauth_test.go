package auth

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// withEndpoint returns a mechanism that gets its tokens from handler over TLS.
func withEndpoint(t *testing.T, handler http.HandlerFunc) *Mechanism {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		handler(w, r)
	}))
	t.Cleanup(server.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := New(&functions.SASL{
		Mechanism: "OAUTHBEARER", TokenEndpoint: server.URL, TokenEndpointCA: ca,
		ClientID: "weir", ClientSecret: "hush", Scope: "a b", Audience: "kafka", Extensions: "pools=p,q, cluster=c",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestTokenIsCachedRenewedAndKeptDuringAnOutage(t *testing.T) {
	var issued atomic.Int32
	var down atomic.Bool
	m := withEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
		if id, _, _ := r.BasicAuth(); down.Load() || id != "weir" || r.FormValue("scope") != "a b" || r.FormValue("audience") != "kafka" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, `{"access_token": "t%d", "expires_in": 3600}`, issued.Add(1))
	})
	now := time.Now()
	m.login = (&tokenCache{now: func() time.Time { return now }}).login
	expect := func(after time.Duration, token string) {
		t.Helper()
		now = now.Add(after)
		_, got, err := m.Authenticate(t.Context(), "")
		if token == "" && kgo.IsRetryableBrokerErr(err) {
			return
		}
		if string(got) != "n,,\x01auth=Bearer "+token+"\x01cluster=c\x01pools=p,q\x01\x01" {
			t.Fatalf("got %q, %v; want token %q", got, err, token)
		}
	}
	expect(0, "t1")
	expect(20*time.Minute, "t1")
	expect(20*time.Minute, "t2")
	down.Store(true)
	expect(40*time.Minute, "t2")
	expect(19*time.Minute, "") // the broker may already consider it expired
	down.Store(false)
	expect(0, "") // too soon to ask again
	expect(retryInterval, "t3")
	m.spec.ClientSecret = "rotated"
	expect(0, "t4")

	session, _, _ := m.Authenticate(t.Context(), "")
	if _, _, err := session.Challenge([]byte(`{"status":"invalid_token"}`)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("rejected token: %v", err)
	}
	expect(retryInterval, "t5")
}

func TestEndpointErrorsHideTheResponse(t *testing.T) {
	for _, c := range []struct {
		status     int
		body, want string
		refused    bool
	}{
		{401, `{"error": "invalid_client", "error_description": "hush"}`, "HTTP 401 invalid_client", true},
		{429, `{"error": "hush"}`, "HTTP 429", false},
		{307, "", "HTTP 307", false},
		{200, "hush", "no access token", false},
		{200, `{"access_token": "hush\u0001a=b"}`, "printable ASCII", true},
	} {
		_, _, err := withEndpoint(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		}).Authenticate(t.Context(), "")
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "hush") || errors.Is(err, router.ErrAuth) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
