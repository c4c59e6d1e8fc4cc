//go:build e2e

package main

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/oauth2/clientcredentials"
)

// TestOIDCProvider gets its tokens from oidc-provider, a certified OpenID provider for Node.js.
func TestOIDCProvider(t *testing.T) {
	s, dir := newSecured(t), t.TempDir()
	s.check(os.CopyFS(dir, os.DirFS("testdata/oidc")))
	install := exec.CommandContext(t.Context(), "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
	provider := exec.CommandContext(t.Context(), "node", "provider.mjs")
	install.Dir, provider.Dir, provider.Stderr = dir, dir, t.Output()
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("npm ci: %v\n%s", err, out)
	}
	out, err := provider.StdoutPipe()
	s.check(err)
	s.check(provider.Start())
	t.Cleanup(func() { _ = provider.Wait() }) // the test's context kills it
	var issuer string
	_, err = fmt.Fscanln(out, &issuer)
	s.check(err)
	jwt := func(client, audience string) string {
		config := clientcredentials.Config{ClientID: client, ClientSecret: "secret", TokenURL: issuer + "/token", EndpointParams: url.Values{"resource": {audience}}}
		token, err := config.Token(t.Context())
		s.check(err)
		return token.AccessToken
	}

	write(t, s.dir, "oidc.yaml", "issuer: "+issuer+"\naudience: urn:weir\nrules:\n  - {claim: groups, value: ads-team, role: deployer, namespace: ads}\n")
	s.startServer("--oidc-config=oidc.yaml")
	member := jwt("ads-team", "urn:weir")
	s.weir(member, "deploy", "billing")
	s.weir(member, "invoke ads/count k 1 --tenant ads", "")
	s.weir(member, "token list", "error: forbidden")
	s.weir(jwt("guests", "urn:weir"), "jobs", "error: forbidden")
	s.weir(jwt("ads-team", "urn:other"), "jobs", "error: not authenticated")
	s.weir(member[:len(member)-8], "jobs", "error: not authenticated")
	s.weir(firstToken, "audit", "oidc:ads-team +ads +deploy-job +200")
}
