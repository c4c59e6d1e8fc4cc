package deploy

import (
	"net/http"

	"github.com/weir-run/weir/deploy/console"
)

// registerConsole serves the web console, and redirects the root path to it.
func (a *API) registerConsole() {
	a.mux.Handle("GET "+console.Path, console.Handler())
	a.mux.Handle("GET /{$}", http.RedirectHandler(console.Path, http.StatusFound))
}
