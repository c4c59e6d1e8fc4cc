package access

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// issuer is a provider that needs a private CA and a token, as a Kubernetes API server does.
type issuer struct {
	*Authenticator
	t        *testing.T
	url      string
	provider atomic.Pointer[oidctest.Server] // nil during an outage
	elapsed  time.Duration                   // added to the key cache's clock
}

func newIssuer(t *testing.T) *issuer {
	i := &issuer{Authenticator: open(t, &checkpoint.MemoryStorage{}), t: t}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		provider := i.provider.Load()
		if provider == nil || r.Header.Get("Authorization") != "Bearer account" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Cache-Control", "public, max-age=60")
		provider.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	dir := t.TempDir()
	wantErr(t, os.WriteFile(filepath.Join(dir, "ca"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600), nil)
	wantErr(t, os.WriteFile(filepath.Join(dir, "token"), []byte("account\n"), 0o600), nil)
	source := "issuer: " + server.URL + "\naudience: weir\nca: ca\ntokenFile: token\nrules:"
	for claim, value := range map[string]string{
		"groups": "dev", "realm.roles": "dev", "email": "ann@a.test", "scp": "deploy", "kubernetes.io.namespace": "ci", "staff": "true", "org": "9007199254740993",
	} {
		source += "\n- {role: deployer, namespace: a, claim: " + claim + ", value: " + value + "}"
	}
	config, err := ParseOIDCConfig([]byte(source))
	wantErr(t, err, nil)
	wantErr(t, config.ResolveFiles(dir), nil)
	i.url, i.oidc = server.URL, NewOIDC(config, slog.New(slog.DiscardHandler))
	i.oidc.keys.refresher.interval = 0
	i.oidc.keys.now = func() time.Time { return time.Now().Add(i.elapsed) }
	return i
}

// rotate replaces the provider's key. The result signs a new JWT with additional JSON members.
func (i *issuer) rotate() (sign func(members string) string) {
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	wantErr(i.t, err, nil)
	provider := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.RS256}}}
	provider.SetIssuer(i.url)
	i.provider.Store(provider)
	return func(members string) string {
		claims := map[string]any{"iss": i.url, "aud": "weir", "sub": "ann", "exp": time.Now().Add(time.Hour).Unix(), "jti": rand.Text()}
		decoder := json.NewDecoder(strings.NewReader("{" + members + "}"))
		decoder.UseNumber()
		wantErr(i.t, decoder.Decode(&claims), nil)
		data, err := json.Marshal(claims)
		wantErr(i.t, err, nil)
		return oidctest.SignIDToken(key, "k", oidc.RS256, string(data))
	}
}

func TestOIDCRules(t *testing.T) {
	i := newIssuer(t)
	sign, granted := i.rotate(), []Grant{{Deployer, "a"}}
	for members, want := range map[string][]Grant{
		`"groups": "dev"`: granted, `"groups": [[1], "dev"]`: granted, `"groups": "devops"`: nil, `"groups": "not dev"`: nil,
		`"realm": {"roles": ["dev"]}`: granted, `"kubernetes.io": {"namespace": "ci"}`: granted, `"groups": {"dev": 1}`: nil,
		`"scp": "read deploy"`: granted, `"scp": ["deploy"]`: granted, `"scp": "read deployments"`: nil,
		`"staff": true`: granted, `"staff": false`: nil, `"org": 9007199254740993`: granted, `"org": 9007199254740992`: nil,
		`"email": "ann@a.test"`: nil, `"email": "ann@a.test", "email_verified": "false"`: nil,
		`"email": "ann@a.test", "email_verified": true`: granted, `"email": "ann@a.test", "xms_edov": true`: granted,
	} {
		jwt := sign(members)
		for range 2 { // the second result comes from the cache
			if p := login(t, i.Authenticator, jwt, nil); p.Name != "oidc:ann" || !slices.Equal(p.Grants, want) {
				t.Errorf("%s: got %v, want oidc:ann with %v", members, p, want)
			}
		}
	}
}

func TestOIDCNamesTheFailedCheck(t *testing.T) {
	i := newIssuer(t)
	foreign, sign := i.rotate(), i.rotate()
	for want, jwt := range map[string]string{
		"wrong issuer": sign(`"iss": "other"`), "wrong audience": sign(`"aud": "other"`), "no subject": sign(`"sub": ""`),
		"has expired": sign(`"exp": 1`), "not valid yet": sign(`"nbf": 9000000000`), "not signed by": foreign(""), "malformed": "a.b.c",
	} {
		_, err := i.Authenticate(t.Context(), []byte("Bearer "+jwt))
		if wantErr(t, err, ErrUnauthenticated); !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestOIDCKeyRotationAndOutage(t *testing.T) {
	i := newIssuer(t)
	a, withdrawn := i.Authenticator, i.rotate()
	login(t, a, withdrawn(""), nil)
	i.rotate()
	i.elapsed += time.Minute
	login(t, a, withdrawn(""), ErrUnauthenticated)
	known := i.rotate()
	login(t, a, known(""), nil)

	unknown := i.rotate()
	provider := i.provider.Swap(nil)
	i.elapsed += maxKeyAge
	login(t, a, known(""), nil)
	login(t, a, unknown(""), ErrUnavailable)
	i.elapsed += maxOutageKeyAge
	login(t, a, known(""), ErrUnavailable)
	i.provider.Store(provider)
	login(t, a, unknown(""), nil)
}
