package gitops

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// world is a real JobManager and control API, with a reconciler and a fake Kubernetes. Its methods
// that change something return after five minutes of fake time.
type world struct {
	*testing.T
	kube    *fakeKube
	cluster *runtimetest.Cluster
	modules *deploy.Modules
	store   *access.Store
	backups checkpoint.MemoryStorage
	admin   client
	end     func() // of the reconciler

	backupsDown   atomic.Bool
	defaultPolicy access.Policy // of the next leader

	mu        sync.Mutex
	changes   []string                 // the reconciler's requests, except GET
	intercept func(*http.Request) bool // if it returns true for a change, that gets 503
}

// test runs f in a world where the Kubernetes namespace team is granted shop.
func test(t *testing.T, f func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, kube: &fakeKube{objects: map[string]object{}, changed: make(chan struct{})}}
		w.install()
		w.grant("shop", `{"kubernetesNamespaces": ["team"]}`)
		f(w)
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// install starts Weir with empty storage.
func (w *world) install() {
	var err error
	w.cluster = runtimetest.New(w, runtimetest.NewBroker(1))
	w.store, err = access.OpenStore(w.Context(), w.cluster.Storage)
	w.must(err)
	w.modules, err = deploy.OpenModules(w.TempDir(), func(_ context.Context, code []byte) (*functions.Description, error) {
		return moduleOf(string(code[4:])).Description(), nil
	})
	w.must(err)
	for _, name := range []string{"a 1", "a 2", "a 3", "a retyped", "b 1"} {
		uploaded, err := w.modules.Put(w.Context(), strings.NewReader("\x00asm"+name))
		w.must(errors.Join(err, w.store.GrantModule(w.Context(), uploaded.Digest, "shop")))
		w.cluster.Modules[uploaded.Digest] = moduleOf(name)
	}
	w.cluster.Log = io.Discard
	w.cluster.ConfigureJobs = func(c *jobmanager.Config) {
		c.NoBroker, c.Modules = true, moduleStore{w.modules}
		c.Backups = backup.Config{Storage: "memory", Open: func(context.Context, string, bool) (checkpoint.Storage, func() error, error) {
			if w.backupsDown.Load() {
				return nil, nil, errors.New("no route to the backups")
			}
			return &w.backups, func() error { return nil }, nil
		}}
	}
	w.start()
}

// moduleStore has every module from the start.
type moduleStore struct{ *deploy.Modules }

func (moduleStore) Store(context.Context, []byte) error { return nil }

// moduleOf returns the module "FUNCTION RELEASE", which counts its calls.
func moduleOf(name string) runtimetest.Module {
	function, release, _ := strings.Cut(name, " ")
	state := "n"
	if release == "retyped" {
		state = "n:string"
	}
	return runtimetest.Module{{Type: "t/" + function, States: []string{state}, Run: func(c *runtimetest.Call) error {
		c.SetInt(0, c.Int(0)+1)
		return nil
	}}}
}

// start starts a leader.
func (w *world) start() {
	w.cluster.Start()
	authenticator, err := access.NewAuthenticator("", w.store, nil)
	w.must(err)
	admission := &access.Admission{Store: w.store, Environment: access.Environment{InputDir: w.TempDir()}} // each leader has its own
	api, err := deploy.New(deploy.Config{Modules: w.modules, Access: &deploy.Access{Authenticator: authenticator, Admission: admission}}, w.cluster.Jobs)
	w.must(err)
	r := New(Config{Kube: &kubeapi.Client{Transport: w.kube}, Leading: w.cluster.Jobs.Ready, DefaultPolicy: w.defaultPolicy, Log: slog.New(slog.DiscardHandler),
		API: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			w.mu.Lock()
			intercept := w.intercept
			if r.Method != http.MethodGet {
				w.changes = append(w.changes, r.Method+" "+r.URL.Path)
			}
			w.mu.Unlock()
			if r.Method != http.MethodGet && intercept != nil && intercept(r) {
				rw.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			api.ServeHTTP(rw, r)
		})})
	w.admin = client{api, access.Principal{Name: "admin", Grants: []access.Grant{{Role: access.Admin, Namespace: access.AllNamespaces}}}}
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() { _ = r.Run(ctx) })
	w.end = func() { cancel(); done.Wait() }
	w.Cleanup(w.end)
	w.settle()
}

func (w *world) crash() { w.end(); w.cluster.Crash() }

func (w *world) failOver() { w.crash(); w.start() }

func (w *world) settle() { time.Sleep(5 * time.Minute); synctest.Wait() }

func (w *world) interfere(f func(*http.Request) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.intercept = f
}

// sent returns the reconciler's changes since the last call.
func (w *world) sent() (changes []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	changes, w.changes = w.changes, nil
	return changes
}

func (w *world) wantSent(want ...string) {
	w.Helper()
	if got := w.sent(); !slices.Equal(got, want) {
		w.Fatalf("the reconciler sent %q, want %q", got, want)
	}
}

func (w *world) grant(name, spec string) {
	w.kube.edit(kubeapi.WeirNamespaces, "", name, func(o *object) { o.Spec = []byte(spec) })
	w.settle()
}

func (w *world) revoke(name string) {
	w.kube.edit(kubeapi.WeirNamespaces, "", name, func(o *object) { o.Metadata.DeletionTimestamp = "now" })
	w.settle()
}

func digestOf(module string) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte("\x00asm"+module)))
}

// specOf returns a WeirJob's spec for the job that is named after the module's function.
func specOf(module string, fields ...string) string {
	return fmt.Sprintf(`{%s"documents": [{"kind": "weir.v1/job", "spec": {"name": %q, "parallelism": 1, "checkpoints": {"interval": "10s"}}},
		{"kind": "weir.v1/module", "spec": {"file": "m.wasm", "digest": %q}}]}`, strings.Join(append(fields, ""), ","), module[:1], digestOf(module))
}

func (w *world) apply(name, spec string) {
	w.kube.edit(kubeapi.WeirJobs, "team", name, func(o *object) { o.Spec = []byte(spec) })
	w.settle()
}

func (w *world) remove(name string) {
	w.kube.edit(kubeapi.WeirJobs, "team", name, func(o *object) { o.Metadata.DeletionTimestamp = "now" })
	w.settle()
}

// operate sends an operator's request.
func (w *world) operate(method, path string, body any) {
	w.Helper()
	w.must(w.admin.call(w.Context(), method, path, nil, body, nil))
	w.settle()
}

func (w *world) stored(id string) (o object) {
	w.kube.locked(func() { o = w.kube.objects[id] })
	return o
}

// want checks the reason of a WeirJob, which is "" if it is gone, and returns its status.
func (w *world) want(name string, want reason) status {
	w.Helper()
	return w.wantOf("weirjobs/team/"+name, want)
}

func (w *world) wantOf(id string, want reason) status {
	w.Helper()
	o := w.stored(id)
	if got := o.Status.ready(); got.Reason != want || o.Status.ObservedGeneration != o.Metadata.Generation {
		w.Fatalf("%s has generation %d and %+v, want the reason %q", id, o.Metadata.Generation, got, want)
	}
	return o.Status
}

// wantJob checks job a, and returns it.
func (w *world) wantJob(state jobmanager.JobState, version int) (view jobmanager.JobView) {
	w.Helper()
	w.must(w.admin.get(w.Context(), "/v1/jobs/a@shop", &view))
	if view.State != state || view.Version != version {
		w.Fatalf("the job is %s with version %d, want %s with version %d", view.State, view.Version, state, version)
	}
	return view
}
