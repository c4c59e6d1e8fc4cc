package deploy_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/deploy/deploytest"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/conditional"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// withExtensions is a controller that accepts shadows and module replacements.
type withExtensions struct {
	*deploytest.Controller
	otherMethods // nil
}

type otherMethods interface {
	Shadow(context.Context, string) (jobmanager.ShadowView, error)
	CompareShadow(context.Context, string) (jobmanager.ShadowView, error)
	PromoteShadow(context.Context, string) (jobmanager.DeployedView, error)
	DiscardShadow(context.Context, string) error
	KeepReceipt(context.Context, *conditional.Request, jobmanager.DeployedView) error
}

func (withExtensions) StartShadow(context.Context, *functions.Job) (jobmanager.ShadowView, error) {
	return jobmanager.ShadowView{}, nil
}

func (withExtensions) AwaitReceipt(context.Context, *conditional.Request) (string, *jobmanager.DeployedView, error) {
	return "", nil, nil
}

// A new leader has the cluster's modules, but not their compiled code.
func TestARequestWaitsForASlowCompiler(t *testing.T) {
	const compileTime = 9 * time.Minute // within the compiler's limit
	dir := t.TempDir()
	stored, err := deploy.OpenModules(dir, prepare)
	if err != nil {
		t.Fatal(err)
	}
	module, err := stored.Put(t.Context(), strings.NewReader("\x00asmone"))
	if err != nil {
		t.Fatal(err)
	}
	slowly := func(ctx context.Context, module []byte) (*functions.Description, error) {
		select {
		case <-time.After(compileTime):
			return prepare(ctx, module)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	document := jobDocument(t, "ads", module.Digest)
	for name, r := range map[string]struct{ method, path, body string }{
		"describe": {http.MethodGet, "/v1/modules/" + module.Digest, ""},
		"deploy":   {http.MethodPut, "/v1/jobs/ads", document},
		"replace":  {http.MethodPut, "/v1/jobs/ads/modules/counter?digest=" + module.Digest, ""},
		"shadow":   {http.MethodPut, "/v1/jobs/ads/shadow", document},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				controller := withExtensions{Controller: &deploytest.Controller{}}
				job, err := functions.ParseJob([]byte(jobText("ads", "counter.wasm")), "module.yaml", nil)
				if err != nil {
					t.Fatal(err)
				}
				job.Modules[0].Description = counter()
				if _, err := controller.Deploy(t.Context(), job, jobmanager.DeployOptions{}); err != nil {
					t.Fatal(err)
				}
				modules, err := deploy.OpenModules(dir, slowly)
				if err != nil {
					t.Fatal(err)
				}
				api, err := deploy.New(deploy.Config{Modules: modules}, controller)
				if err != nil {
					t.Fatal(err)
				}
				got, began := httptest.NewRecorder(), time.Now()
				api.ServeHTTP(got, httptest.NewRequest(r.method, r.path, strings.NewReader(r.body)))
				if took := time.Since(began); got.Code != http.StatusOK || took != compileTime {
					t.Errorf("got %d %s after %v, want 200 after %v", got.Code, got.Body, took, compileTime)
				}
			})
		})
	}
}
