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
	"time"

	"github.com/coder/websocket"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/testenv/issuer"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

// withJobSettings writes users.yaml, which is module.yaml with more fields in the job's spec.
func (s *secured) withJobSettings(format string, args ...any) {
	original := string(readFile(s.t, filepath.Join(s.dir, "module.yaml")))
	write(s.t, s.dir, "users.yaml", strings.Replace(original, "namespace: ads", "namespace: ads, "+fmt.Sprintf(format, args...), 1))
}

// askSocket sends a message through a page's WebSocket, and returns the first reply.
func (s *secured) askSocket(url, message string) string {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(readFile(s.t, filepath.Join(s.dir, "https", "ca.pem")))
	conn, _, err := websocket.Dial(s.t.Context(), url, &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}},
		HTTPHeader: http.Header{"Origin": {"https://app.test"}}, Subprotocols: []string{"weir.v1"},
	})
	s.check(err)
	defer conn.CloseNow()
	s.check(conn.Write(s.t.Context(), websocket.MessageText, []byte(message)))
	_, reply, err := conn.Read(s.t.Context())
	s.check(err)
	return string(reply)
}

func TestEndUsersOnEveryPathIntoACluster(t *testing.T) {
	s, provider := newSecured(t), issuer.Start()
	defer provider.Close()
	rpc, err := loopback.Free(2)
	s.check(err)
	const member = " --checkpoint-storage=shared --join-token=${file:join-token} "
	write(t, s.dir, "join-token", strings.Repeat("j", 32))
	const manager = "jobmanager" + member + "--admin-token-file=admin-token --high-availability=file:lock "
	s.url, _, _ = s.start(manager + "--data=a --rpc=" + rpc[0])
	s.await("", "GET", s.url+"/readyz")
	standby, _, _ := s.start(manager + "--data=b --rpc=" + rpc[1])
	entries := []string{s.url, standby}
	for i := range 3 { // the key's owner, another task, and none
		_, data, _ := s.start(fmt.Sprintf("taskmanager"+member+"--authenticate --slots=1 --name=t%d --data=t%[1]d --jobmanager=%s", i, strings.Join(rpc, ",")))
		entries = append(entries, data)
	}
	const path = "/n/ads/in/ads/count/ann"
	ann, bob, operator := provider.Token("ann", nil), provider.Token("bob", nil), s.token("invoker", "ads")
	want := func(method string, statuses map[string]int) {
		t.Helper()
		for i, entry := range entries {
			for token, status := range statuses {
				if got := s.status(token, method, entry+path, http.Header{"Origin": {"https://app.test"}}, ""); got != status {
					t.Errorf("%s at entry %d: got %d, want %d", method, i, got, status)
				}
			}
		}
	}
	deploy := func(scale, rule string) {
		s.withJobSettings("%s, http: {auth: {issuer: %q, audience: app}, cors: {origins: ['https://app.test']}, rules: {ads/count: %s}}", scale, provider.URL, rule)
		s.weir(firstToken, "deploy users.yaml", "billing")
		for _, entry := range entries {
			s.await(operator, "POST", entry+"/n/ads/hooks/billing/tick")
		}
	}
	write(t, s.dir, "module.yaml", string(readFile(t, filepath.Join(s.dir, "module.yaml")))+
		"---\nkind: weir.v1/webhook\nspec: {id: tick, unsigned: true, format: text, key: '\"ann\"', target: ads/count}\n")
	deploy("parallelism: 2", "claims.sub == key")
	want("PUT", map[string]int{ann: 200, bob: 403, "": 401, operator: 200, s.token("viewer", "ads"): 403})
	for i, entry := range entries {
		if got := s.askSocket(entry+path, `{"target":"`+path+`/get","authorization":"Bearer `+bob+`"}`); !strings.Contains(got, "closed to end users") {
			t.Errorf("a WebSocket at entry %d: got %s", i, got)
		}
	}
	s.weir(ann, "jobs", "error: not authenticated")
	s.weir(firstToken, "token test billing ann", "error.*only weir dev")
	if got := s.status(ann, "POST", s.url+"/n/ads/hooks/billing/tick", nil, ""); got != 401 {
		t.Errorf("a user's token at a webhook: got %d, want 401", got)
	}

	deploy("parallelism: 2", "claims.sub != key")
	want("POST", map[string]int{ann: 403})

	deploy("parallelism: 2, autoscale: {min: 0, max: 2, idleAfter: 1s}", "claims.sub == key")
	s.check(apiclient.Poll(t.Context(), time.Minute, apiclient.PollInterval, func() (bool, error) {
		return strings.Contains(s.weir(firstToken, "jobs", ""), "sleeping"), nil
	}))
	want("POST", map[string]int{bob: 403, "": 401})
	want("OPTIONS", map[string]int{"": 200})
	s.weir(firstToken, "jobs", "sleeping")
	want("POST", map[string]int{ann: 200})
}

func TestIssuerIsSubjectToTheNamespacePolicy(t *testing.T) {
	s, keys := newSecured(t), issuer.Start()
	defer keys.Close()
	discovery := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer": "http://%s", "jwks_uri": "%s/keys"}`, r.Host, keys.URL)
	}))
	defer discovery.Close()
	write(t, s.dir, "oidc.yaml", "issuer: "+discovery.URL+"\naudience: weir\nrules: [{claim: sub, value: ann, role: admin, namespace: ads}]")
	s.startServer("--oidc-config=oidc.yaml")
	const settings = "http: {auth: {issuer: %q, audience: %s}, rules: {ads/count: true}}"
	s.withJobSettings(settings, discovery.URL, "weir")
	s.weir(firstToken, "deploy users.yaml", "error.*its own audience")
	s.withJobSettings(settings, discovery.URL, "weir, audienceClaim: aud")
	s.weir(firstToken, "deploy users.yaml", "error.*its own audience")
	s.withJobSettings(settings, discovery.URL, "app")
	s.weir(firstToken, "deploy users.yaml", "billing")
	host, ann := strings.TrimPrefix(discovery.URL, "http://"), keys.Token("ann", map[string]any{"iss": discovery.URL})
	s.weir(firstToken, "policy set ads --hosts ''", "violates")
	s.weir(firstToken, "deploy users.yaml", `error.*does not allow "`+host)
	s.weir(firstToken, "policy set ads --hosts "+host, "")
	invoke := "invoke ads/count k --tenant ads -H 'Authorization: Bearer " + ann + "'"
	s.weir(firstToken, invoke, "error: cannot verify the token")
	s.weir(firstToken, "policy set ads --hosts 127.0.0.1:*", "")
	s.weir(firstToken, invoke, "")
	s.weir(ann, "jobs", "error.*wrong audience")
	s.withJobSettings(settings, discovery.URL, "app, keysUrl: '"+keys.URL+"/missing'")
	s.weir(firstToken, "deploy users.yaml --dry-run -o json", "cannot fetch the issuer's keys.*status 404")
	s.withJobSettings(settings, discovery.URL, "app, keysUrl: '"+strings.Replace(keys.URL, "127.0.0.1", "localhost", 1)+"/keys'")
	s.weir(firstToken, "deploy users.yaml", `error.*does not allow "localhost`)
}

func TestInvalidHTTPPolicies(t *testing.T) {
	s := newSecured(t)
	s.startServer("")
	for settings, want := range map[string]string{
		"rules: {}":                         "leave the job open",
		"rules: {ads/count: true}":          "names no issuer",
		"rules: {ads/count: ''}":            "is empty",
		"rules: {ads/count#get: anonymous}": "no handler",
		"private: [test/contrl]":            "test/control",
		"private: [ads/count#get]":          "not a function",
		"rateLimit: {requests: 0}":          "requests",

		"cors: {origins: ['https://app.test/']}":                              "trailing slash",
		"auth: {issuer: 'http://127.0.0.1', audience: a, audienceClaim: sub}": "use aud, azp or client_id",
		"auth: {issuer: 'http://127.0.0.1', audience: a, keysUrl: /keys}":     "keysUrl must be a URL",
		"auth: {issuer: 'ftp://127.0.0.1', audience: a}":                      "must use https",
		"private: [ads/count], rules: {ads/count: anonymous}":                 "is private",
		"rules: {ads/count: {anonymous: true, allow: user.sub == key}}":       "undeclared reference",
		"rules: {ads/count: {anonymous: true, allow: key}}":                   "must be a bool",
	} {
		s.withJobSettings("http: {%s}", settings)
		s.weir(firstToken, "deploy users.yaml --dry-run", "error.*"+want)
	}
}

const endUserConnectors = `---
kind: io.statefun.kafka.v1/ingress
spec:
  id: in
  address: embedded
  topics:
    - {topic: named, create: 1, targets: [test/who#feed]}
    - {topic: plain, create: 1, targets: [test/who]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, topic: out, create: 1}
---
kind: weir.v1/webhook
spec: {id: hook, unsigned: true, key: '"k"', target: test/who#feed}
`

// conformEndUsers checks what the function test/who learns about its callers. It fails while the
// greeting is "fail".
func (a *app) conformEndUsers(t *testing.T, mock string) {
	deploy := func(greeting, more string) {
		policy := fmt.Sprintf("http: {auth: {issuer: %q, audience: app}, rules: {test/who: anonymous}, ", mock)
		write(t, a.dir, "module.yaml", strings.Replace(fmt.Sprintf(httpModuleYAML, greeting, mock), "http: {", policy, 1)+endUserConnectors+more)
		a.await(t, "reloaded")
	}
	produce := func(topic string) {
		a.weir(t, "produce", topic, "k", "x", `--header=:claims={"sub":"eve"}`, "--header=:handler=other", "--header=:source=123456789012other", "--header=weir-handler=feed")
	}
	deploy("hello", "")
	a.weir(t, "invoke", "test/who", "k", "--user=ann", "--claim=role=a", "-X", "DELETE")
	a.emitted(t, "k  default DELETE ann -")
	produce("named")
	a.emitted(t, "k  feed  - named@0")
	produce("plain")
	a.emitted(t, "k  default  - plain@0")
	wantParts(t, a.request(t, "POST", "/hooks/app/hook", "{}"), "202 <")
	a.emitted(t, "k  feed POST - -")
	wantParts(t, a.fails(t, "invoke", "test/api#get", "k", "--user=ann"), "closed to end users")

	deploy("fail", "")
	token := a.weir(t, "token", "test", "app", "bob")
	a.fails(t, "invoke", "test/who", "k", "-H", "Authorization: Bearer "+token, "--idempotency-key=1")
	for i, topic := range []string{"named", "plain"} {
		produce(topic)
		if letters := a.weir(t, "consume", "app-dead-letters", "-n", fmt.Sprint(i+2), "-o", "json"); strings.Contains(letters, token[len(token)-20:]) {
			t.Errorf("a dead letter contains the token: %s", letters)
		}
	}
	deploy("hello", "")
	a.weir(t, "dlq", "redrive", "app", "--all")
	for _, want := range []string{"k  default POST bob -", "k  feed  - named@1", "k  default  - plain@1"} {
		a.emitted(t, want)
	}
	a.weir(t, "invoke", "test/who", "k", "--user=bob", "--idempotency-key=1") // gets the redrive's response
	a.weir(t, "invoke", "test/who", "k", "--user=ann", "--idempotency-key=1")
	a.emitted(t, "k  default POST ann -")

	deploy("hello", "---\nkind: weir.v1/schedule\nspec: {id: tick, schedule: '@every 1s', target: test/who#feed}")
	wantParts(t, a.weir(t, "consume", "out", "-n", fmt.Sprint(a.seen+1)), "tick  feed  - tick@")
}
