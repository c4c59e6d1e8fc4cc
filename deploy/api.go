// Package deploy is the control API: HTTP under /v1, by which modules are uploaded and jobs are deployed, watched and
// changed. The command line and every other client use it and nothing else.
//
// It hides HTTP, the OpenAPI document (made from the code) and the store of modules. Its invariant: a request that is
// refused has changed nothing, and a job that reaches the Controller names only modules that are stored and described.
// It owns the directory of modules and the listener; jobs belong to the Controller. It is not the data plane: /in is
// handed on to the handler that the caller gives.
package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/share"
)

// Config is what an API needs besides its Controller.
type Config struct {
	Modules *Modules
	Release Release
	// Invoke serves /in/ and /n/; nil answers 404.
	Invoke http.Handler
	// Log gets what goes wrong beside a request that went well; nil discards it.
	Log *slog.Logger
	// Metrics serves /metrics; nil answers 404.
	Metrics http.Handler
	// Access protects everything but Invoke, which must authenticate its own requests. If it is nil,
	// every request is allowed.
	Access *Access
	// Secrets resolves the references in a module's registry settings; nil refuses them.
	Secrets interface {
		Lookup(scheme, name string) (string, error)
	}
	// TestIssuer is nil except in weir dev.
	TestIssuer *access.TestIssuer
	// Reserve, if set, lets cleanup operations run on a full disk.
	Reserve Reserve
	// Memory, if set, limits bodies, responses and the reads of checkpoints.
	Memory *membudget.Budget
	// Health, if set, is consulted by /readyz if the process is otherwise ready. Its error makes the
	// process unready, and its warning is added to the response.
	Health interface {
		Check() (warning string, err error)
	}
	// QualifyNames gives every new job and savepoint the ID NAME@NAMESPACE, even if no other
	// namespace uses its name.
	QualifyNames bool
}

// Release is the answer of GET /v1/version: what runs, and where its other ports are.
type Release struct {
	Version   string `json:"version"`
	Commit    string `json:"commit,omitempty"`
	Go        string `json:"go"`
	Kafka     string `json:"kafka,omitempty" doc:"Kafka broker address used by jobs that do not set one."`
	DataPlane string `json:"dataPlane,omitempty" doc:"Address of the data port, which serves invocations with less overhead than the control port."`
	Dev       bool   `json:"dev" doc:"True for weir dev, which has an embedded broker and is not for production."`
}

const (
	// callTimeout ends a call of the controller. The slowest is a stop, which waits for a checkpoint and its output.
	callTimeout = 2 * time.Minute
	// prepareTimeout replaces callTimeout where a module may have to be compiled, as after a pull or a
	// change of leader. It exceeds the compiler's own limit, because a canceled compilation starts over.
	prepareTimeout = 15 * time.Minute
	// maxJobBytes bounds the body of a deployment: a thousand times a usual module.yaml.
	maxJobBytes = 1 << 20
	// bodyTimeout bounds the reading of a small body; it frees the connections of clients that stall.
	bodyTimeout = 10 * time.Second
)

// API serves the control API. Its methods may be called from many goroutines.
type API struct {
	cfg      Config
	guard    guard
	names    *naming
	changes  changeQueue
	mux      *verbMux
	document []byte
	memory   *share.Memory

	endStreams sync.Once
	ended      chan struct{} // closed by EndStreams
}

// New makes the API.
func New(cfg Config, controller Controller) (*API, error) {
	a := &API{
		cfg:    cfg,
		memory: share.NewMemory(cfg.Memory),
		ended:  make(chan struct{}),
		mux:    &verbMux{ServeMux: http.NewServeMux(), verbs: map[string]map[string]http.HandlerFunc{}},
	}
	if cfg.Log == nil {
		a.cfg.Log = slog.New(slog.DiscardHandler)
	}
	a.guard = guard{
		access: cfg.Access, controller: controller, directory: extension[directory](controller),
		modules: cfg.Modules, log: a.cfg.Log, reserve: cfg.Reserve,
	}
	a.names, a.changes.controller = newNaming(&a.guard, cfg.QualifyNames), extension[receiptKeeper](controller)
	config := huma.DefaultConfig("Weir control API", cfg.Release.Version)
	config.Info.Description = "Deploy, inspect and manage stateful function jobs."
	config.OpenAPIPath, config.DocsPath, config.SchemasPath = "", "", ""
	config.CreateHooks = nil // they add $schema to every answer
	config.Transformers = append(config.Transformers, a.names.display, setETag)
	api := humago.New(a.mux, config)
	api.UseMiddleware(a.names.resolve)
	a.guard.protect(api)
	api.UseMiddleware(withLeader(extension[leaderChecker](controller)), a.readConditions, a.chargeMemory)
	api.OpenAPI().OnAddOperation = append(api.OpenAPI().OnAddOperation, describeConditions)
	a.registerRoutes(api, controller)
	describeScoped(api.OpenAPI())
	describeOthers(api, cfg.Metrics != nil)
	// Every error of the API is a router.Problem, which has more fields than huma's own.
	if model := api.OpenAPI().Components.Schemas.Map()["ErrorModel"]; model != nil {
		model.Properties["docs"] = &huma.Schema{Type: huma.TypeString, Description: "Documentation page for this error."}
		model.Properties["subject"] = &huma.Schema{Type: huma.TypeString, Description: "What the error is about, if its documentation says so."}
	}
	document, err := json.Marshal(api.OpenAPI())
	if err != nil {
		return nil, fmt.Errorf("make OpenAPI document: %w", err)
	}
	a.document = document
	a.mux.HandleFunc("GET /v1/openapi.json", a.serveDocument)
	if cfg.Metrics != nil {
		a.mux.ServeMux.Handle("GET /metrics", cfg.Metrics)
	}
	a.registerConsole()
	a.mux.HandleFunc("/", notFound)
	return a, nil
}

// registerRoutes gives each group of routes the part of the Controller that it declares.
func (a *API) registerRoutes(api huma.API, c Controller) {
	a.guard.registerTokens(api)
	a.guard.registerPolicies(api)
	a.guard.registerAudit(api)
	registerSQL(api, extension[querier](c)) // its POST requests change nothing
	api.UseMiddleware(refuseShadowChanges, refuseIgnoredParameters)
	a.registerModules(api)
	a.registerTestTokens(api, c.Versions)
	jobRoutes{a, c}.register(api)
	a.registerVerbs(api, c)
	registerOwner(api, extension[ownerKeeper](c))
	registerRollbackTo(api, extension[versionSwitcher](c))
	registerSearchLetters(api, extension[letterSearcher](c))
	registerDeleteLetters(api, extension[letterDeleter](c))
	registerDismissWarnings(api, extension[warningDismisser](c))
	registerWorkflows(api, extension[workflowOperator](c))
	shadowRoutes{a, extension[shadower](c)}.register(api)
	a.registerSavepoints(api, c)
	backupRoutes{a, extension[backupKeeper](c)}.register(api)
	registerCheckpoints(api, c)
	registerHeldCalls(api, extension[callDecider](c))
	registerCallFiles(api, extension[callFiler](c), stateRoutes{a, c})
	restoreRoutes{a.cfg.Modules, extension[jobRestorer](c)}.register(api)
	messageRoutes{extension[messageDropper](c)}.register(api)
	registerHistoryDeletion(api, extension[historyDeleter](c))
	offsetRoutes{extension[offsetSetter](c)}.register(api)
	registerRestoreReport(api, extension[restoreReporter](c))
	registerQuotas(api, quotasWithModules{c, a.cfg.Modules})
	registerTaskManagers(api, c.TaskManagers)
	viewRoutes{a, c}.register(api)
	registerProfile(api, extension[profiler](c))
	registerGraph(api, extension[grapher](c))
	dashboardRoutes{a, extension[observer](c)}.register(api)
	registerErasures(api, extension[keyEraser](c), extension[erasureLister](c))
	registerKeyChanges(api, extension[keyReplacer](c))
	stateRoutes{a, c}.register(api)
	a.registerHealth(api, c.Ready)
}

// ServeHTTP serves one request. Invocations go past the mux, which would redirect keys that look like unclean paths.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if a.cfg.Invoke != nil && isInvocation(r) {
		a.cfg.Invoke.ServeHTTP(w, r)
		return
	}
	a.cfg.Access.serve(w, guardKey(r), a.mux)
}

func isInvocation(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/in/") || strings.HasPrefix(r.URL.Path, "/n/") || strings.HasPrefix(r.URL.Path, "/hooks/")
}

// EndStreams ends every stream that follows something, so that a server that stops need not wait for their clients.
func (a *API) EndStreams() {
	a.endStreams.Do(func() { close(a.ended) })
	if subscriptions, ok := a.cfg.Invoke.(interface{ EndStreams() }); ok {
		subscriptions.EndStreams()
	}
}

func (a *API) serveDocument(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/openapi+json")
	// The client is gone when this fails: nobody is left to tell.
	_, _ = w.Write(a.document)
}

func notFound(w http.ResponseWriter, r *http.Request) {
	path, _, _ := strings.Cut(r.RequestURI, "?")
	problem := newProblem(http.StatusNotFound, "no-such-route", "no such route",
		fmt.Sprintf("%s %.512s is not part of this API; /v1/openapi.json lists the routes", r.Method, path))
	problem.write(w)
}

// bounded runs one call of the controller within callTimeout and makes its error a problem. A call that lasts longer has not done what
// was asked for, even where it says how far it has come.
func bounded[V any](ctx context.Context, call func(context.Context) (V, error)) (*body[V], error) {
	return within(ctx, callTimeout, call)
}

// unbounded is bounded for a call that reads as much as there is: it lasts as long as the client waits.
func unbounded[V any](ctx context.Context, call func(context.Context) (V, error)) (*body[V], error) {
	bodyParsed(ctx)
	v, err := call(ctx)
	if err != nil {
		return nil, answer(unlessReplaced(ctx, err))
	}
	return &body[V]{Body: v}, nil
}

// body is an answer with a JSON body.
type body[V any] struct{ Body V }

// JobPath names a job by its path. It is exported because huma looks past embedded types that are not.
type JobPath struct {
	Job string `path:"job" maxLength:"255" example:"ad-billing" doc:"Job name. Use NAME@NAMESPACE if the caller can see it in several namespaces; otherwise the response is 409."`
}
