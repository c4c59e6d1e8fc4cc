package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func TestInvokeAndRollbackWithANamespaceToken(t *testing.T) {
	s := newSecured(t)
	s.startServer("")
	ads := s.token("deployer", "ads")
	s.weir(ads, "deploy", "billing")
	s.weir(ads, "invoke ads/count ann x -v", "status 20")
	s.weir(ads, "invoke ads/count ann x --tenant default", "error: forbidden")
	s.weir(ads, "scale billing --parallelism 3", "billing")
	s.weir(ads, "rollback billing --to 1", "version 1, running")
	s.weir(ads, "rollback billing --to 2", "version 2, running")
	s.weir(ads, "rollback billing --to 7", "error.*version 7 of job billing does not exist")
	s.weir(ads, "rollback billing --to 0", "error.*1 or more")
	s.weir(firstToken, "policy set ads --hosts ''", "violates")
	s.weir(ads, "rollback billing --to 1", "error: forbidden")
	s.weir(ads, "outbox divert billing lane", "error: forbidden")
}

func TestFollowingFailsAfterTheTokenIsRevoked(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("follow") != "true" { // a stream just ends
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"type": "unauthenticated", "status": 401, "title": "the token is revoked"}`)
		}
	}))
	defer server.Close()
	s := &secured{t: t, dir: t.TempDir()}
	s.run([]string{"WEIR_SERVER=" + server.URL}, "", "logs billing --follow", "error.*revoked")
}

func TestAllowedHostsApplyToBothPorts(t *testing.T) {
	s := newSecured(t)
	s.run(nil, "", "server --listen=127.0.0.1:0 --allowed-hosts weir:8088", "error.*without a scheme, port")
	control, data, _ := s.start("server --admin-token-file=admin-token --allowed-hosts=weir,other")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(readFile(t, filepath.Join(s.dir, "https", "ca.pem")))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	for _, url := range []string{control + "/v1/tokens", data + "/in/a/b/c"} {
		for host, want := range map[string]int{"Weir:1": 401, "other": 401, "localhost:1": 401, "[::1]": 401, "weir.invalid": 403} {
			request, err := http.NewRequestWithContext(t.Context(), "POST", url, strings.NewReader("{}"))
			s.check(err)
			request.Host = host
			response, err := client.Do(request)
			s.check(err)
			if response.Body.Close(); response.StatusCode != want {
				t.Errorf("%s as %s: got %d, want %d", url, host, response.StatusCode, want)
			}
		}
	}
}
