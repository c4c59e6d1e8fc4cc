package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/router"
)

const (
	firstToken = "the-first-admin-token"
	hookSecret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3"
)

// secured is a directory with certificates, secrets and a job in namespace ads, for servers that
// require tokens.
type secured struct {
	t        *testing.T
	dir, url string
}

func newSecured(t *testing.T) *secured {
	s := &secured{t: t, dir: t.TempDir()}
	authority, err := kafkabroker.NewAuthority("test")
	s.check(err)
	for _, name := range []string{"https", "jobmanager", "taskmanager"} {
		s.check(authority.Issue(filepath.Join(s.dir, name), name))
	}
	function := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "\xa2\x06\x00") // a StateFun result without effects
	}))
	t.Cleanup(function.Close)
	s.check(os.MkdirAll(filepath.Join(s.dir, "secrets", "ads"), 0o700))
	write(t, s.dir, "secrets/ads/hook", hookSecret)
	write(t, s.dir, "admin-token", firstToken+"\n")
	write(t, s.dir, "control.wasm", string(small(t, "control")))
	write(t, s.dir, "module.yaml", `kind: weir.v1/job
spec: {name: billing, namespace: ads}
---
kind: weir.v1/module
spec: {file: control.wasm}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: ads/count, urlPathTemplate: "`+function.URL+`"}
---
kind: weir.v1/webhook
spec: {id: signed, secret: "${file:ads/hook}", key: value.id, target: ads/count}
---
kind: weir.v1/webhook
spec: {id: unsigned, unsigned: true, key: value.id, target: ads/count}
`)
	return s
}

func (s *secured) check(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

// start runs a process, returns the URLs of its ports, and fails the test if it logs a token.
func (s *secured) start(line string) (control, data string, kill func()) {
	ended := make(chan struct{})
	process := launch(s.t, shellIn(s.dir, nil), words(s.t, line+" --listen=127.0.0.1:0 --data-plane=127.0.0.1:0 --log-level=debug"+
		" --secrets-dir=secrets --tls-cert=https/cert.pem --tls-key=https/key.pem")...)
	found := process.until(s.t, `server is listening.* control=(\S+)(?: data_plane=(\S+))?`)
	go func() {
		defer close(ended)
		for token := regexp.MustCompile(firstToken + `|weir_[A-Z2-7]{26}|eyJ\w{10}`); process.lines.Scan(); {
			if token.Match(process.lines.Bytes()) {
				s.t.Errorf("the log contains a token: %s", process.lines.Text())
			}
		}
	}()
	kill = func() { process.stop(); <-ended }
	s.t.Cleanup(kill)
	return "https://" + found[1], "https://" + found[2], kill
}

// weir runs a command with a token, and requires its output to match a pattern.
func (s *secured) weir(token, line, want string) string {
	s.t.Helper()
	return s.run([]string{"WEIR_SERVER=" + s.url, "WEIR_SERVER_CA=https/ca.pem", "WEIR_TOKEN=" + token}, "", line, want)
}

func (s *secured) run(environ []string, input, line, want string) string {
	s.t.Helper()
	var out bytes.Buffer
	sh := &shell{in: strings.NewReader(input), out: &out, err: &out, dir: s.dir, environ: environ}
	failed := sh.run(s.t.Context(), words(s.t, line)) != 0
	if failed != strings.HasPrefix(want, "error") || !regexp.MustCompile("(?s)"+want).Match(out.Bytes()) {
		s.t.Fatalf("weir %s: want %s, got:\n%s", line, want, &out)
	}
	return strings.TrimSpace(out.String())
}

func (s *secured) token(role, namespace string) string {
	s.t.Helper()
	return s.weir(firstToken, fmt.Sprintf("token create %s --role %[1]s --namespace %s --expires 1d", role, namespace), `^weir_\w+\n$`)
}

func (s *secured) client(token, url string) *apiclient.Client {
	s.t.Helper()
	api, err := apiclient.Context{Server: url, Token: token, CA: string(readFile(s.t, filepath.Join(s.dir, "https", "ca.pem")))}.Client()
	s.check(err)
	return api
}

// status returns the HTTP status of a request, with 200 for every success.
func (s *secured) status(token, method, url string, header http.Header, body string) int {
	s.t.Helper()
	err := s.client(token, url).Do(s.t.Context(), method, "", header, strings.NewReader(body), nil)
	if p, ok := errors.AsType[*router.Problem](err); ok {
		return p.Status
	}
	s.check(err)
	return http.StatusOK
}

func (s *secured) await(token, method, url string) {
	s.t.Helper()
	s.check(apiclient.Poll(s.t.Context(), time.Minute, apiclient.PollInterval, func() (bool, error) {
		return s.status(token, method, url, nil, "") == http.StatusOK, nil
	}))
}

func (s *secured) startServer(flags string) {
	s.url, _, _ = s.start("server --admin-token-file=admin-token " + flags)
	s.await("", "GET", s.url+"/readyz")
}

func TestNamespacesAreIsolated(t *testing.T) {
	s := newSecured(t)
	s.startServer("")
	ads, shop := s.token("deployer", "ads"), s.token("admin", "shop")
	s.weir(shop, "deploy --no-config control.wasm", "error: forbidden.*set namespace in module.yaml to shop")
	outsider := s.token("deployer", "other")
	s.weir(ads, "deploy", "billing")
	s.weir(ads, "savepoints create billing --name backup", "backup")
	for line, own := range map[string]string{"jobs": "billing", "savepoints list": "backup", "quota": "ads"} {
		s.weir(ads, line, own)
		s.weir(shop, line+" -o json", `^\[\]\n$`)
	}
	for _, line := range []string{"jobs billing", "logs billing", "cancel billing", "savepoints delete backup"} {
		s.weir(shop, line, "error: no such")
	}
	for _, path := range []string{"/v1/overview", "/v1/overview?job=billing"} {
		for token, want := range map[string]int{ads: 1, shop: 0} {
			var jobs []any
			s.check(s.client(token, s.url).Do(t.Context(), "GET", path, nil, nil, &jobs))
			if len(jobs) != want {
				t.Errorf("%s lists %v, want %d jobs", path, jobs, want)
			}
		}
	}
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256(small(t, "control")))
	job := func(name, namespace, file string) string {
		return fmt.Sprintf("kind: weir.v1/job\nspec: {name: %s, namespace: %s}\n---\nkind: weir.v1/module\nspec: {file: %q}\n", name, namespace, file)
	}
	if got := [...]int{
		s.status(ads, "GET", s.url+"/v1/modules/"+digest, nil, ""),
		s.status(outsider, "GET", s.url+"/v1/modules/"+digest, nil, ""),
		s.status(outsider, "PUT", s.url+"/v1/jobs/copy", http.Header{"Content-Type": {"application/yaml"}}, job("copy", "other", digest)),
	}; got != [...]int{200, 404, 422} {
		t.Errorf("the module's owner and another namespace got %v", got)
	}
	write(t, s.dir, "shop.yaml", job("billing", "shop", "control.wasm"))
	s.weir(shop, "deploy shop.yaml --dry-run", "billing would become version 1")
	write(t, s.dir, "shop.yaml", job("cart", "shop", "control.wasm"))
	s.weir(shop, "deploy shop.yaml --savepoint backup", "error: no such savepoint")
	s.weir(shop, "deploy shop.yaml", "cart")
	for _, query := range []string{"?at=backup", "/test/control?at=backup", "/diff?from=backup"} {
		if got := s.status(shop, "GET", s.url+"/v1/jobs/cart/state"+query, nil, ""); got != 404 {
			t.Errorf("state%s: got %d, want 404", query, got)
		}
	}
	original := string(readFile(t, filepath.Join(s.dir, "module.yaml")))
	write(t, s.dir, "shop.yaml", strings.Replace(original, "billing, namespace: ads", "cart, namespace: shop", 1))
	s.weir(shop, "deploy shop.yaml", `error.*does not allow "file:ads/hook"`)

	s.weir(firstToken, "policy set ads --hosts ''", `job billing violates.*hosts +policy +\(none\)`)
	s.weir(ads, "deploy", `error.*does not allow "127.0.0.1`)
	s.weir(ads, "restart billing", "error: forbidden")
	s.weir(ads, "dlq list billing", "error: forbidden")
	write(t, s.dir, "module.yaml", job("billing", "ads", "control.wasm"))
	s.weir(ads, "deploy", "billing")
	s.weir(ads, "rollback billing", "error: forbidden")
	s.weir(firstToken, "audit", "token:ads/deployer +ads +deploy-job +200 +/v1/jobs/billing.* +version 1")
	if log := s.weir(shop, "audit", "cart"); strings.Contains(log, "ads") {
		t.Errorf("a namespace admin sees another namespace:\n%s", log)
	}
}

func TestLoginAndContexts(t *testing.T) {
	s := newSecured(t)
	s.startServer("")
	home := []string{"HOME=" + s.dir}
	s.run(home, firstToken, "login "+s.url, "error.*--server-ca")
	login := "login " + s.url + " --server-ca https/ca.pem --context "
	s.run(home, "wrong", login+"wrong", "error: not authenticated")
	s.run(home, firstToken+"\r\n", login+"admin", "logged in as admin")
	s.run(home, s.token("viewer", "ads"), login+"ads", "token:ads/viewer")
	s.run(home, "", "whoami", "viewer +ads")
	s.run(append(home, "WEIR_TOKEN="+firstToken), "", "whoami", "admin")
	s.run(home, "", "token revoke viewer --context admin", "revoked")
	s.run(home, "", "jobs", "error.*revoked")
	s.run(home, "", "context use wrong", "error.*does not exist")
	s.run(home, "", "context use admin", `admin +\S+ +yes`)
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"name": "sent[%s]"}`, r.Header.Get("Authorization"))
	}))
	defer other.Close()
	s.run(home, "", "whoami --server "+other.URL, `sent\[\]`)
	info, err := os.Stat(filepath.Join(s.dir, ".config", "weir", "contexts.json"))
	if s.check(err); info.Mode().Perm() != 0o600 {
		t.Errorf("the saved tokens have mode %v", info.Mode())
	}
}

func TestSecuredClusterForwardsAndFailsOver(t *testing.T) {
	s := newSecured(t)
	rpc, err := loopback.Free(2)
	s.check(err)
	member := func(role string) string {
		return fmt.Sprintf("%s --checkpoint-storage=shared --cluster-ca=%[1]s/ca.pem --cluster-cert=%[1]s/cert.pem --cluster-key=%[1]s/key.pem"+
			" --jobmanager-cert-name=jobmanager.test ", role)
	}
	manager := member("jobmanager") + "--admin-token-file=admin-token --high-availability=file:lock "
	leader, _, killLeader := s.start(manager + "--data=a --rpc=" + rpc[0])
	s.await("", "GET", leader+"/readyz")
	s.url, _, _ = s.start(manager + "--data=b --rpc=" + rpc[1])
	worker, data, _ := s.start(member("taskmanager") + "--authenticate --name=t --jobmanager=" + strings.Join(rpc, ","))
	invoker, viewer, foreign := s.token("invoker", "ads"), s.token("viewer", "ads"), s.token("admin", "shop")
	s.weir(s.token("deployer", "ads"), "deploy", "billing")
	const function, event = "/n/ads/in/ads/count/k", `{"id":"k"}`
	s.await(invoker, "POST", data+function)

	signer, err := standardwebhooks.NewWebhook(hookSecret)
	s.check(err)
	now := time.Now()
	signature, err := signer.Sign("1", now, []byte(event))
	s.check(err)
	signed := http.Header{"Webhook-Id": {"1"}, "Webhook-Timestamp": {fmt.Sprint(now.Unix())}, "Webhook-Signature": {signature}}
	for _, base := range []string{leader, s.url, data} {
		for i, c := range []struct {
			token, path string
			header      http.Header
			want        int
		}{
			{invoker, function, nil, 200}, {"", function, signed, 401}, {viewer, function, nil, 403}, {foreign, function, nil, 403},
			{"", "/n/ads/hooks/billing/signed", signed, 200}, {"", "/n/ads/hooks/billing/signed", nil, 401},
			{"", "/n/ads/hooks/billing/unsigned", signed, 401}, {"", "/n/ads/hooks/billing/unsigned", nil, 401},
			{invoker, "/n/ads/hooks/billing/unsigned", nil, 200},
		} {
			if got := s.status(c.token, "POST", base+c.path, c.header, event); got != c.want {
				t.Errorf("case %d, %s: got %d, want %d", i, base+c.path, got, c.want)
			}
		}
	}
	for _, base := range []string{leader, s.url, worker} {
		if got := [...]int{s.status("", "GET", base+"/metrics", nil, ""), s.status(viewer, "GET", base+"/metrics", nil, "")}; got != [...]int{401, 403} {
			t.Errorf("%s/metrics: got %v", base, got)
		}
	}
	s.weir(firstToken, "token revoke viewer", "revoked")
	killLeader()
	s.await("", "GET", s.url+"/readyz")
	s.weir(viewer, "jobs", "error.*revoked")
	s.await(invoker, "POST", s.url+function)
	s.weir(firstToken, "audit", "revoke-token +200")
	s.weir(firstToken, "policy set other --groups g", "groups +policy +g\nhosts +inherited")
	s.weir(firstToken, "quota set other --slots 2", "slots")
	s.weir(firstToken, "audit", `{"slots":2}\n.*{"groups":\["g"\]}`)
}
