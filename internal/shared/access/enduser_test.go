package access

import (
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	mock "github.com/weir-run/weir/internal/testenv/issuer"
)

func jobWithAuth(auth functions.EndUserAuth) *functions.Job {
	job := &functions.Job{Name: "shop"}
	job.HTTP.Auth = auth
	return job
}

func TestProviderTokens(t *testing.T) {
	provider := mock.Start()
	defer provider.Close()
	config := EndUserConfig{Log: slog.New(slog.DiscardHandler), Test: &TestIssuer{"secret"}}
	elsewhere := provider.URL + "/tenant/v2.0/"
	with := func(claim string, value any) string {
		return provider.Token("ann", map[string]any{"iss": elsewhere, "aud": nil, claim: value})
	}
	test, err := config.Test.Issue(jobWithAuth(functions.EndUserAuth{Issuer: elsewhere, Audience: "app", AudienceClaim: "azp"}), "ann", nil, time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(with("aud", "app"), ".")
	for i, c := range []struct{ claim, token, want string }{
		{"", with("aud", "app"), "ann"},
		{"client_id", with("client_id", "app"), "ann"},
		{"azp", with("azp", "app"), "ann"},
		{"azp", test, "ann"},
		{"", with("client_id", "app"), "has no aud claim, but has client_id"},
		{"azp", with("aud", "app"), "has no azp claim, but has aud"},
		{"azp", with("AZP", "app"), "has no azp claim;"},
		{"azp", with("azp", "other"), "compare its azp claim"},
		{"azp", with("azp", 1), "compare its azp claim"},
		{"", base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"HS256"}`)) + "." + rest, "signed with HS256"},
	} {
		auth := functions.EndUserAuth{Issuer: elsewhere, Audience: "app", AudienceClaim: c.claim, KeysURL: provider.URL + "/keys"}
		user, err := config.Verifier("default", "shop", auth).Verify(t.Context(), c.token)
		if (err == nil) != (c.want == "ann") || !strings.Contains(fmt.Sprint(user.Subject, err), c.want) {
			t.Errorf("case %d: got %q, %v; want %q", i, user.Subject, err, c.want)
		}
	}
}

func TestProviderWarnings(t *testing.T) {
	provider := mock.Start()
	defer provider.Close()
	empty := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"keys":[]}`) }))
	defer empty.Close()
	config := EndUserConfig{Log: slog.New(slog.DiscardHandler)}
	for auth, want := range map[functions.EndUserAuth]string{
		{}:                                 "[]",
		{Issuer: provider.URL}:             "[]",
		{Issuer: provider.URL + "/tenant"}: "http.auth.keysUrl",
		{Issuer: provider.URL + "/tenant", KeysURL: provider.URL + "/keys"}: "[]",
		{Issuer: provider.URL, KeysURL: empty.URL}:                          "no public keys",
	} {
		if got := fmt.Sprint(config.ProviderWarnings(t.Context(), jobWithAuth(auth))); !strings.Contains(got, want) {
			t.Errorf("%+v: got %s, want %s", auth, got, want)
		}
	}
	if !placeholderIssuer.MatchString("https://login.example.com") || placeholderIssuer.MatchString("https://myexample.com") {
		t.Error("only reserved domains are placeholders")
	}
}
