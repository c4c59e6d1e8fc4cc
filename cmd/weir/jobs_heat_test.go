package main

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
)

func TestABusyJobIsDescribedWithItsHotKeys(t *testing.T) {
	const row = `app/cart/"ann\x1b": 90% of invocations, 200.0/s`
	for _, status := range []int{http.StatusOK, http.StatusForbidden} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			switch path.Base(r.URL.Path) {
			case "shop":
				fmt.Fprint(w, `{"name":"shop","state":"running","inRate":222}`)
			case "heat":
				w.WriteHeader(status)
				fmt.Fprint(w, `{"keys":[{"function":"app/cart","key":"ann\u001b","rate":200,"share":0.9}]}`)
			default:
				fmt.Fprint(w, "[]")
			}
		}))
		t.Cleanup(server.Close)
		var out bytes.Buffer
		err := describeJob(t.Context(), &shell{out: &out, output: "table"}, apiclient.New(server.URL), "shop")
		if err != nil || strings.Contains(out.String(), row) != (status == http.StatusOK) {
			t.Errorf("status %d: %v\n%s", status, err, &out)
		}
	}
}
