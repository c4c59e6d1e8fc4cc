package a

import (
	"log/slog"
	"os"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/status"
)

const named = "through-constant"

func raise(chosen func() int, w warner) {
	status.Error(status.NotFound, "good", "any title")
	status.Error(status.Conflict, "good", "any title")
	status.Error(status.Conflict, "busy", "stopping")
	status.Error(status.Conflict, "busy", "upgrading")
	status.Error(status.Conflict, "no-status", "")
	status.Error(status.Conflict, named, "")
	status.Error(status.Conflict, os.Args[0], "")
	refuse := func(code string) { status.Error(status.Conflict, code, "") }
	refuse("through-closure")
	for _, row := range []struct{ code string }{{"through-table"}} {
		refuse(row.code)
	}
	p := router.Problem{Type: "chosen", Status: chosen()}
	p.Type = "assigned"

	w.warn("known")
	w.warn("through-interface")
	slog.Warn("text", "warning", "logged")
}

type warner interface{ warn(string) }

type task struct{}

func (task) warn(code string) { _ = functions.Warning{Code: code} }
