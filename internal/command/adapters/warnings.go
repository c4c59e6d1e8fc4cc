package adapters

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/format"
	"github.com/weir-run/weir/router/postgresio"
)

// VersionChecks returns the value of jobmanager.Config.Warnings.
func (a *Set) VersionChecks() []func(*functions.Job) []functions.Warning {
	return []func(*functions.Job) []functions.Warning{format.Warnings, postgresio.Connector.Warnings}
}

// webhookWarnings lets each webhook log one warning a minute. Its decoder cannot limit them,
// because it lasts for one request.
type webhookWarnings struct {
	mu     sync.Mutex
	since  time.Time
	warned map[[2]string]bool // by job and webhook
}

func (w *webhookWarnings) allow(webhook [2]string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.since) >= time.Minute {
		w.since, w.warned = time.Now(), map[[2]string]bool{}
	}
	first := !w.warned[webhook]
	w.warned[webhook] = true
	return first
}

// webhookHandler applies webhookWarnings to a log.
type webhookHandler struct {
	slog.Handler
	limit   *webhookWarnings
	job, id string
}

func (h webhookHandler) Handle(ctx context.Context, r slog.Record) error {
	if !h.limit.allow([2]string{h.job, h.id}) {
		return nil
	}
	r.Add("job", h.job)
	return h.Handler.Handle(ctx, r)
}
