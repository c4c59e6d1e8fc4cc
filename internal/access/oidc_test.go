package access

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"log/slog"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestOIDC(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	wantErr(t, err, nil)
	provider := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.RS256}}}
	server := httptest.NewServer(provider)
	defer server.Close()
	provider.SetIssuer(server.URL)
	a, grant := open(t, &checkpoint.MemoryStorage{}), Grant{Deployer, "a"}
	a.oidc = NewOIDC(OIDCConfig{server.URL, "weir", []ClaimRule{{"groups", "dev", grant}, {"realm.roles", "dev", grant}, {"email", "ann@a.test", grant}}}, slog.New(slog.DiscardHandler))
	sign := func(claim string, value any) string {
		claims := map[string]any{"iss": server.URL, "aud": "weir", "sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}
		claims[claim] = value
		data, err := json.Marshal(claims)
		wantErr(t, err, nil)
		return oidctest.SignIDToken(key, "k", oidc.RS256, string(data))
	}
	for jwt, want := range map[string][]Grant{
		sign("groups", "dev"): {grant}, sign("groups", []any{[]int{1}, "dev"}): {grant}, sign("groups", "devops"): nil,
		sign("realm", map[string]any{"roles": []string{"dev"}}): {grant}, sign("email", "ann@a.test"): nil,
	} {
		for range 2 { // the second result comes from the cache
			if p := login(t, a, jwt, nil); p.Name != "oidc:ann" || !slices.Equal(p.Grants, want) {
				t.Errorf("got %v, want oidc:ann with %v", p, want)
			}
		}
	}
	for claim, value := range map[string]any{"iss": server.URL + "/other", "aud": "other", "sub": "", "exp": 1} {
		login(t, a, sign(claim, value), ErrUnauthenticated)
	}
	key, err = rsa.GenerateKey(rand.Reader, 2048)
	wantErr(t, err, nil)
	login(t, a, sign("groups", "dev"), ErrUnauthenticated)
}
