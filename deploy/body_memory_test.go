package deploy_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/deploy/deploytest"
	"github.com/weir-run/weir/internal/base/membudget"
)

func TestAJSONBodyIsMeasuredBeforeItIsParsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := membudget.New(membudget.Config{Limit: 256 << 20, Free: func() int64 { return 64 << 20 }})
		api, err := deploy.New(deploy.Config{Memory: memory}, &deploytest.Controller{})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct{ keys, want string }{
			{strings.Repeat("0,", 1<<20) + "0", `"not-enough-memory"`},
			{`"` + strings.Repeat("0,", 1<<20) + `", 1`, "expected string"},
			{`"` + strings.Repeat("x", 16<<20) + `"`, "too large"},
		} {
			request := httptest.NewRequest(http.MethodPost, "/v1/jobs/job/erasures", strings.NewReader(`{"keys":[`+c.keys+`]}`))
			response := httptest.NewRecorder()
			api.ServeHTTP(response, request)
			if got := response.Body.String(); !strings.Contains(got, c.want) {
				t.Errorf("keys %.20s: got %d %.300s; want %s", c.keys, response.Code, got, c.want)
			}
		}
		if r, err := memory.Reserve(t.Context(), 48<<20, 0); err != nil {
			t.Errorf("a reservation has leaked: %v, %v", r, err)
		}
	})
}
