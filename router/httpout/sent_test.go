package httpout_test

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpout"
)

func TestAResponseReportsHowOftenItsRequestWasSent(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 2 {
			panic(http.ErrAbortHandler) // breaks the reused connection
		}
		w.WriteHeader(http.StatusConflict)
	}))
	defer server.Close()
	client := &httpout.Client{}
	request := &router.ServiceRequest{Service: &functions.Service{URL: server.URL, Timeout: time.Minute}, Method: "POST", IdempotencyKey: "i"}
	for _, resent := range []bool{false, true} {
		if r, err := client.Call(t.Context(), request); err != nil || r.Status != http.StatusConflict || r.Unsent || r.Resent != resent {
			t.Errorf("got %+v, %v; want Resent = %t", r, err, resent)
		}
	}
	server.Close()
	if r, err := new(httpout.Client).Call(t.Context(), request); err == nil || !r.Unsent {
		t.Errorf("without a server: got %+v, %v", r, err)
	}
}
