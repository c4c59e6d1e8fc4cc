package deploy_test

import (
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/deploy/deploytest"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// These tests cover what a real registry does not do on request. make test-oci uses a real one.

const pulledModule = "\x00asm pulled"

func sha(text string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text))) }

func manifestOf(module string, size int) string {
	return fmt.Sprintf(`{"config": {"mediaType": "application/vnd.wasm.config.v0+json"}, "layers": [{"mediaType": "application/wasm", "digest": %q, "size": %d}]}`,
		sha(module), size)
}

// fakeRegistry serves one manifest for every reference. It requires a password.
type fakeRegistry struct {
	*httptest.Server
	mu       sync.Mutex
	requests []string // "manifests" or "blobs"
}

func newFakeRegistry(t *testing.T, manifest string, blob http.HandlerFunc) *fakeRegistry {
	f := &fakeRegistry{}
	f.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "s3cret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		kind := path.Base(path.Dir(r.URL.Path))
		f.mu.Lock()
		f.requests = append(f.requests, kind)
		f.mu.Unlock()
		if kind == "blobs" {
			blob(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
		w.Header().Set("Content-Length", fmt.Sprint(len(manifest)))
		if reference := path.Base(r.URL.Path); strings.HasPrefix(reference, "sha256:") {
			w.Header().Set("Docker-Content-Digest", reference)
		}
		fmt.Fprint(w, manifest)
	}))
	t.Cleanup(f.Close)
	return f
}

func sends(content string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, content) }
}

func (f *fakeRegistry) served() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.requests, " ")
}

func (f *fakeRegistry) host() string { return f.Listener.Addr().String() }

// document names a module by suffix, which is its tag or digest.
func (f *fakeRegistry) document(namespace, suffix string) string {
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.Certificate().Raw})
	return fmt.Sprintf("kind: weir.v1/job\nspec: {namespace: %s}\n---\nkind: weir.v1/module\n"+
		"spec: {file: 'oci://%s/team/counter%s', registry: {username: ci, password: '${file:%[1]s/registry}', caCert: %[4]q}}\n", namespace, f.host(), suffix, ca)
}

// puller is an API with access control. Its requests come from the cluster's admin, who may use
// every module, so that only the job's namespace can limit a pull.
type puller struct {
	*testing.T
	api     *deploy.API
	store   *access.Store
	modules *deploy.Modules

	dockerConfig *string
}

func (p puller) Lookup(_, name string) (string, error) {
	if path.Base(name) == ".dockerconfigjson" {
		return *p.dockerConfig, nil
	}
	return "s3cret", nil
}

func newPuller(t *testing.T) (p puller) {
	p.T, p.dockerConfig = t, new(string)
	var err error
	p.store, err = access.OpenStore(t.Context(), &checkpoint.MemoryStorage{})
	p.check(err)
	authenticator, err := access.NewAuthenticator("the-first-admin-token", p.store, nil)
	p.check(err)
	p.modules, err = deploy.OpenModules(t.TempDir(), prepare)
	p.check(err)
	p.api, err = deploy.New(deploy.Config{
		Modules: p.modules, Secrets: p, Access: &deploy.Access{Authenticator: authenticator, Admission: &access.Admission{Store: p.store}},
	}, &deploytest.Controller{})
	p.check(err)
	return p
}

func (p puller) check(err error) {
	if p.Helper(); err != nil {
		p.Fatal(err)
	}
}

// send makes a request whose status and body must contain want.
func (p puller) send(method, path, body, want string) string {
	p.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, "/v1/jobs/"+path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer the-first-admin-token")
	r.Header.Set("Accept", "application/json")
	if strings.HasPrefix(body, "kind") {
		r.Header.Set("Content-Type", "application/yaml")
	}
	p.api.ServeHTTP(w, r)
	var problem struct{ Type, Detail string }
	_ = json.Unmarshal(w.Body.Bytes(), &problem) // a list has neither
	if got := fmt.Sprint(w.Code, " ", problem.Type, " ", problem.Detail, w.Body); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
		p.Fatalf("%s %s: want %q in %s", method, path, want, got)
	}
	return w.Body.String()
}

func TestAModuleIsPulledOnceAndThenNeedsNoRegistry(t *testing.T) {
	p, manifest := newPuller(t), manifestOf(pulledModule, len(pulledModule))
	registry := newFakeRegistry(t, manifest, sends(pulledModule))
	pinned := ":v1@" + sha(manifest)
	artifact := fmt.Sprintf(`"artifacts":[{"reference":"oci://%s/team/counter%s","digest":%q}]`, registry.host(), pinned, sha(pulledModule))
	p.send("PUT", "a?dryRun=true", registry.document("ads", ":v1"), artifact)
	p.send("PUT", "a", registry.document("ads", ":v1"), artifact)
	if got := registry.served(); got != "manifests blobs manifests" {
		t.Errorf("the registry served %s", got)
	}
	registry.Close()
	p.send("PUT", "a", registry.document("ads", ":v1"), "503 registry-unavailable")
	p.send("PUT", "a", registry.document("ads", pinned), `"unchanged":true`)
	p.send("PUT", "a", p.send("GET", "a/definition", "", "200"), `"unchanged":true`)
	var settings deploy.VersionSettings
	p.check(json.Unmarshal([]byte(p.send("GET", "a/settings", "", `"exact":true`)), &settings))
	p.send("PUT", "a", settings.YAML, `"unchanged":true`)
	p.send("PUT", "a", strings.Replace(registry.document("ads", pinned), "registry:", "digest: '"+sha("other")+"', registry:", 1), "remove digest")
	p.send("PUT", "a?dryRun=true", registry.document("shop", pinned), "503 registry-unavailable")
}

func TestAManifestAloneDoesNotGiveANamespaceTheModuleOfAnother(t *testing.T) {
	p, manifest := newPuller(t), manifestOf(pulledModule, len(pulledModule))
	p.send("PUT", "a", newFakeRegistry(t, manifest, sends(pulledModule)).document("ads", ":v1"), "200")
	p.send("PUT", "b", newFakeRegistry(t, manifest, http.NotFound).document("shop", "@"+sha(manifest)), "422 pull-refused")
	for namespace, want := range map[string]bool{"ads": true, "shop": false} {
		member := access.Principal{Grants: []access.Grant{{Role: access.Deployer, Namespace: namespace}}}
		if has, err := p.store.HasModule(t.Context(), member, sha(pulledModule)); has != want || err != nil {
			t.Errorf("%s has the module: %v, %v", namespace, has, err)
		}
	}
}

func TestAFailedPullIsARefusalOrAnOutageAndStoresNothing(t *testing.T) {
	good, other := manifestOf(pulledModule, len(pulledModule)), strings.ToUpper(pulledModule[4:])
	responds := func(status int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
	}
	for name, c := range map[string]struct {
		manifest, suffix string
		blob             http.HandlerFunc
		want, served     string
	}{
		"too large":      {manifestOf(pulledModule, deploy.MaxModuleBytes+1), ":v1", nil, "413 module-too-large", "manifests"},
		"large manifest": {good + strings.Repeat(" ", 256<<10), "@" + sha(good), nil, "the manifest has", "manifests"},
		"other manifest": {good + " ", "@" + sha(good), nil, "mismatched digest", "manifests"},
		"an image":       {strings.Replace(good, "wasm.config.v0", "oci.image.config.v1", 1), ":v1", nil, "not a Wasm artifact", "manifests"},
		"two layers":     {strings.Replace(good, "}]", "}, {}]", 1), ":v1", nil, "not a Wasm artifact", "manifests"},
		"other bytes":    {good, ":v1", sends("\x00asm" + other), "mismatched digest", "manifests blobs"},
		"other size":     {manifestOf(pulledModule, 5), ":v1", sends(pulledModule), "422 pull-refused", "manifests blobs"},
		"invalid module": {manifestOf("\x00asm bad", 8), ":v1", sends("\x00asm bad"), "422 module-refused", "manifests blobs"},
		"denied":         {good, ":v1", responds(http.StatusForbidden), "422 pull-refused", "manifests blobs"},
		"throttled":      {good, ":v1", responds(http.StatusTooManyRequests), "503 registry-unavailable", "manifests blobs"},
		"failing":        {good, ":v1", responds(http.StatusBadGateway), "503 registry-unavailable", "manifests blobs"},
		"cut off": {good, ":v1", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", fmt.Sprint(len(pulledModule)))
			fmt.Fprint(w, pulledModule[:2])
		}, "503 registry-unavailable", "manifests blobs"},
		"no tag": {good, "", nil, "422 job-invalid", ""},
	} {
		t.Run(name, func(t *testing.T) {
			p, registry := newPuller(t), newFakeRegistry(t, c.manifest, c.blob)
			p.send("PUT", "a", registry.document("ads", c.suffix), c.want)
			if got := registry.served(); got != c.served || p.modules.Has(sha(pulledModule)) || p.modules.Has(sha("\x00asm"+other)) {
				t.Errorf("the registry served %q, want %q; or a module is stored", got, c.served)
			}
		})
	}
}

func TestThePolicyCoversSecretsAndRedirectsWhichGetNoCredentials(t *testing.T) {
	p, credentials := newPuller(t), make(chan string, 10)
	serve := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		credentials <- r.Header.Get("Authorization")
		fmt.Fprint(w, pulledModule)
	})
	storage, plain := httptest.NewTLSServer(serve), httptest.NewServer(serve)
	defer storage.Close()
	defer plain.Close()
	redirecting := func(to string) *fakeRegistry {
		return newFakeRegistry(t, manifestOf(pulledModule, len(pulledModule)), http.RedirectHandler(to, http.StatusTemporaryRedirect).ServeHTTP)
	}
	allow := func(hosts ...string) {
		p.check(p.store.SetPolicy(t.Context(), "ads", access.Policy{access.Host: hosts}))
	}
	p.send("PUT", "a", redirecting(plain.URL).document("ads", ":v1"), "without TLS")
	registry := redirecting(storage.URL)
	document := registry.document("ads", ":v1")
	p.send("PUT", "a", strings.Replace(document, "file:ads/", "file:shop/", 1), "403 forbidden")
	allow(storage.Listener.Addr().String())
	p.send("PUT", "a", document, "403 forbidden")
	if registry.served() != "" {
		t.Error("a refused pull reached the registry")
	}
	allow(registry.host())
	p.send("PUT", "a", document, "403 forbidden")
	allow(registry.host(), storage.Listener.Addr().String())
	p.send("PUT", "a", document, "200")
	if n, got := len(credentials), <-credentials; n != 1 || got != "" {
		t.Errorf("the redirects' targets got %d requests, the first with Authorization %q", n, got)
	}
}

func TestRegistrySettingsAreCheckedBeforeAPull(t *testing.T) {
	p, registry := newPuller(t), newFakeRegistry(t, manifestOf(pulledModule, len(pulledModule)), sends(pulledModule))
	document := registry.document("ads", ":v1")
	for _, c := range [][3]string{
		{"${file:ads/registry}", "hunter2", "password must be a reference"},
		{"username: ci, ", "", "only one of username and password"},
		{"registry:", "build: make, registry:", "cannot have a build command"},
		{"oci://", "", "is not in a registry"},
	} {
		p.send("PUT", "a", strings.Replace(document, c[0], c[1], 1), c[2])
	}
	p.send("PUT", "a", document, "200")
	var versions []jobmanager.VersionView
	p.check(json.Unmarshal([]byte(p.send("GET", "a/versions", "", "200")), &versions))
	module := &versions[0].Spec.Modules[0]
	module.File, module.Registry.Password = "oci://"+registry.host()+"/other:v1", "s3cret"
	inJSON, err := json.Marshal(versions[0].Spec)
	p.check(err)
	p.send("PUT", "a", string(inJSON), "password must be a reference")
	if got := registry.served(); got != "manifests blobs" {
		t.Errorf("the registry served %s", got)
	}
}

func TestEachPullReadsItsDockerConfigAgain(t *testing.T) {
	p, registry := newPuller(t), newFakeRegistry(t, manifestOf(pulledModule, len(pulledModule)), sends(pulledModule))
	document := strings.Replace(registry.document("ads", ":v1"), "username: ci, password: '${file:ads/registry}'", "dockerConfig: '${file:ads/.dockerconfigjson}'", 1)
	for _, c := range [][2]string{
		{`{"auths": {"HOST": {"username": "ci", "password": "old"}}}`, "422 pull-refused"},
		{`{"auths": {"elsewhere": {"username": "ci", "password": "s3cret"}}}`, "requires credentials"},
		{`{"auths": {"HOST": {"auth": "czNjcmV0"}}}`, "not a Docker configuration"},
		{`{"auths": {"HOST": {"username": "ci", "password": "s3cret"}}}`, "200"},
		{`{"auths": {"https://HOST/v2/": {"auth": "Y2k6czNjcmV0"}}}`, "200"},
	} {
		*p.dockerConfig = strings.Replace(c[0], "HOST", registry.host(), 1)
		p.send("PUT", "a", document, c[1])
	}
	p.send("GET", "a/settings", "", `"exact":true`)
	p.send("PUT", "a", strings.Replace(document, "${file:ads/", "${file:shop/", 1), "403")
	p.send("PUT", "a", strings.Replace(document, "${file:ads/.dockerconfigjson}", "{}", 1), "must be a reference")
}

func TestAnAuthorizationHeaderNeedsACredential(t *testing.T) {
	p, registry := newPuller(t), newFakeRegistry(t, manifestOf(pulledModule, len(pulledModule)), sends(pulledModule))
	for value, want := range map[string]string{"Bearer": "without a credential", "basic ": "without a credential", "Bearer ${file:ads/bank}": "200"} {
		service := fmt.Sprintf("---\nkind: weir.v1/service\nspec: {id: bank, url: 'http://bank.invalid', headers: {authorization: %q}}\n", value)
		p.send("PUT", "a", registry.document("ads", ":v1")+service, want)
	}
}
