package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

// bank is the service that the application calls. It also serves the input's schema.
type bank struct {
	model *model.Model
	fail  func(error) // ends the run

	failing, hanging atomic.Bool
}

func (b *bank) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /calls", b.serveCall)
	mux.HandleFunc("GET /schemas/ids/1", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"schema":%q}`, paymentSchema)
	})
	return mux
}

// serveCall checks every request, including those that it then fails.
func (b *bank) serveCall(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler) // the caller was killed
	}
	var call model.Result
	if err = json.Unmarshal(body, &call); err == nil {
		err = b.model.Call(r.Header.Get("Idempotency-Key"), call)
	}
	if err != nil {
		b.fail(fmt.Errorf("service call: %w", err))
	}
	switch {
	case b.hanging.Load():
		<-r.Context().Done()
		panic(http.ErrAbortHandler)
	case !b.failing.Load():
		status, response := model.Response(call)
		w.WriteHeader(status)
		fmt.Fprint(w, response)
	case rand.IntN(2) == 0:
		w.WriteHeader(http.StatusServiceUnavailable)
	default:
		panic(http.ErrAbortHandler)
	}
}

// disrupt turns one of the bank's failure modes on for a while.
func disrupt(ctx context.Context, mode *atomic.Bool, d time.Duration) error {
	log.Printf("  disrupt the service for %v", d)
	mode.Store(true)
	defer mode.Store(false)
	return sleep(ctx, d)
}
