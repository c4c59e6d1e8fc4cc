package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/weir-run/weir/internal/shared/access"
)

const (
	auditTimeout = 30 * time.Second
	// maxAuditText limits the characters of an entry's target and detail.
	maxAuditText = 2048
)

// audited runs a change between the two writes of its audit entry.
func (g *guard) audited(hc huma.Context, namespace string, next func(huma.Context)) error {
	c, log := callerOf(hc.Context()), g.access.Store.Audit()
	if own := c.Namespaces(access.Deployer); namespace == access.AllNamespaces && len(own) == 1 {
		namespace = own[0]
	}
	entry := &c.audit
	*entry = access.AuditEntry{Principal: c.Name, Namespace: namespace, Operation: hc.Operation().OperationID, Target: auditTarget(hc)}
	write := func(step func(context.Context, *access.AuditEntry) error) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(hc.Context()), auditTimeout)
		defer cancel()
		return step(ctx, entry)
	}
	if err := write(log.Begin); err != nil {
		return newProblem(http.StatusServiceUnavailable, "audit-unavailable", "cannot write the audit log",
			err.Error()+"\nnothing was changed; check the checkpoint storage, or free space with weir savepoints delete or weir delete")
	}
	next(hc)
	entry.Status, entry.Detail = hc.Status(), fmt.Sprintf("%.*s", maxAuditText, entry.Detail)
	g.log.Info("audit", "principal", entry.Principal, "namespace", entry.Namespace, "operation", entry.Operation, "target", entry.Target, "status", entry.Status)
	if err := write(log.Finish); err != nil {
		g.log.Error("cannot add the outcome to an audit entry", "id", entry.ID, "err", err)
	}
	return nil
}

// auditTarget returns the path and the declared query parameters, without anything that looks like
// a token. Undeclared parameters have no effect and may hold credentials.
func auditTarget(hc huma.Context) string {
	r, _ := humago.Unwrap(hc)
	target, _, _ := strings.Cut(r.RequestURI, "?")
	query := url.Values{}
	for _, p := range hc.Operation().Parameters {
		if value := hc.Query(p.Name); p.In == "query" && value != "" {
			query.Set(p.Name, value)
		}
	}
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	return fmt.Sprintf("%.*s", maxAuditText, access.Redact(target))
}

func (g *guard) registerAudit(api huma.API) {
	registerAccessRoute(g, api, huma.Operation{
		OperationID: "list-audit", Method: http.MethodGet, Path: "/v1/audit", Summary: "List audit log entries, newest first",
		Extensions: needs(access.Admin, inAnyNamespace),
	}, func(ctx context.Context, in *struct {
		Before string `query:"before" maxLength:"64" doc:"Return only entries older than the one with this ID."`
		Limit  int    `query:"limit" default:"100" minimum:"1" maximum:"10000" doc:"Maximum number of entries."`
	}) ([]access.AuditEntry, error) {
		return g.access.Store.Audit().List(ctx, callerOf(ctx).Principal, in.Before, in.Limit)
	})
}

// auditDetail formats a request body for the audit log.
func auditDetail(body any) string {
	text, _ := json.Marshal(body) // it was decoded from JSON
	return string(text)
}
