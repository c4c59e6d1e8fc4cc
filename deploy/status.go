package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// Status serves what a process without jobs of its own tells: /healthz, /readyz, /v1/version and /metrics, as the API does.
func Status(cfg Config, ready func(context.Context) error) http.Handler {
	return status(cfg, ready, notFound)
}

// Standby serves what a JobManager tells while another one leads: as Status, and to every other request who that is.
func Standby(cfg Config, leader func(context.Context) (*jobmanager.Leadership, error)) http.Handler {
	who := func(ctx context.Context) string {
		l, err := leader(ctx)
		switch {
		case err != nil:
			return "and cannot determine the leader: " + err.Error()
		case l == nil:
			return "and no leader has been elected yet; retry shortly, or if a leader is running, check this JobManager's mount and --checkpoint-storage"
		}
		return fmt.Sprintf("and leadership %d began %s: the leader's control API is at %s, and its RPC address is %s",
			l.Number, l.Since.Format(time.RFC3339), l.Control, l.RPC)
	}
	ready := func(ctx context.Context) error { return errors.New("this JobManager is a standby, " + who(ctx)) }
	refuse := func(w http.ResponseWriter, detail string) {
		newProblem(http.StatusServiceUnavailable, "not-leader", resend.StandbyTitle, "it is a standby, "+detail).write(w)
	}
	guarded := status(cfg, ready, func(w http.ResponseWriter, r *http.Request) { refuse(w, who(r.Context())) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if cfg.Access == nil || !isInvocation(r) {
			guarded.ServeHTTP(w, r)
			return
		}
		// A standby cannot verify end users or webhooks, and they would not retry after a 401. This
		// response reveals nothing, so any page may read it.
		w.Header().Set("Access-Control-Allow-Origin", "*")
		refuse(w, "and the request had no effect; retry shortly")
	})
}

func status(cfg Config, ready func(context.Context) error, others http.HandlerFunc) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, Health{Status: "ok"}) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		health, err := cfg.readiness(r.Context(), ready)
		if err != nil {
			newProblem(http.StatusServiceUnavailable, "not-ready", "not ready", err.Error()).write(w)
			return
		}
		writeJSON(w, health)
	})
	mux.HandleFunc("GET /v1/version", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, cfg.Release) })
	if cfg.Metrics != nil {
		mux.Handle("GET /metrics", cfg.Metrics)
	}
	mux.HandleFunc("/", others)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { cfg.Access.serve(w, r, mux) })
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	// The client is gone when this fails: nobody is left to tell.
	_ = json.NewEncoder(w).Encode(v)
}
