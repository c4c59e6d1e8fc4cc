package server

import (
	"log/slog"
	"net/http"
	"net/http/pprof"

	"github.com/weir-run/weir/deploy"
)

// listenProfile serves Go's profiles on an address of this machine; for others they would be a way to slow it down, and to
// read its memory.
func listenProfile(address string, log *slog.Logger) (*deploy.Server, error) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	return deploy.Listen(address, false, mux, log)
}
