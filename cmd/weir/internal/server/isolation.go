package server

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/confine"
	"github.com/weir-run/weir/internal/command/flagfile"
	"github.com/weir-run/weir/internal/command/usererr"
)

const unconfinedWarningInterval = time.Hour

// isolation is the effect of --untrusted-tenants on this host. Without the setting, it is zero.
type isolation struct {
	confined    bool
	protections confine.Protections
	fallback    error // why modules run in this process, without optimizations
}

func chooseIsolation(setting flagfile.Switch, probe func() (confine.Protections, error)) (isolation, error) {
	if !setting.Enabled() {
		return isolation{}, nil
	}
	protections, err := probe()
	if err != nil && setting == flagfile.Strict {
		return isolation{}, usererr.New(fmt.Sprintf("untrusted-tenants is strict, but this host cannot confine modules: %v", err),
			"use a host that can (docs/security.md#untrusted-tenants), or set --untrusted-tenants=true to run them in the server's process")
	}
	return isolation{confined: err == nil, protections: protections, fallback: err}, nil
}

// attributes returns the additions to the log line with which a server starts.
func (i isolation) attributes() []any {
	switch {
	case i.confined:
		return []any{"untrusted_tenants", true, "confinement", i.protections.String()}
	case i.fallback != nil:
		return []any{"untrusted_tenants", true, "confinement", "none"}
	}
	return nil
}

// warnings is a version check that gives every job with a module a warning about the fallback.
func (i isolation) warnings(job *functions.Job) []functions.Warning {
	if i.fallback == nil || len(job.Modules) == 0 {
		return nil
	}
	return []functions.Warning{{Code: "unconfined", Text: i.warning()}}
}

func (i isolation) warning() string {
	return fmt.Sprintf("--untrusted-tenants cannot confine modules, so they run slowly and in the server's process: %v; "+
		"see docs/security.md#untrusted-tenants", i.fallback)
}

// keepWarning logs the fallback, if there is one, until ctx is done.
func (i isolation) keepWarning(ctx context.Context, log *slog.Logger) {
	for i.fallback != nil {
		log.Warn(i.warning())
		if !backoff.Sleep(ctx, unconfinedWarningInterval) {
			return
		}
	}
}
