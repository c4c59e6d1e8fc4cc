package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/weir-run/weir/deploy/internal/names"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// naming gives each namespace its own job and savepoint names. It replaces the names in a request
// with IDs before the request is authorized, and the IDs in a response with names. Everything in
// between, including the Controller, sees only IDs.
type naming struct {
	guard            *guard
	jobs, savepoints names.Catalog
	qualify          bool // Config.QualifyNames
}

func newNaming(g *guard, qualify bool) *naming {
	n := &naming{guard: g, qualify: qualify}
	n.jobs.Kind, n.jobs.Owner = "job", n.jobOwner
	n.savepoints.Kind, n.savepoints.Owner = "savepoint", n.savepointOwner
	if g.directory != nil {
		n.jobs.IDs, n.savepoints.IDs = g.directory.JobIDs, g.directory.SavepointIDs
		n.jobs.Legacy, n.savepoints.Legacy = g.directory.IsLegacyJob, g.directory.IsLegacySavepoint
	}
	return n
}

func (n *naming) jobOwner(ctx context.Context, id string) (string, bool, error) {
	namespace, err := n.guard.lookUpNamespace(ctx, id)
	if hasStatus(err, http.StatusNotFound) {
		return "", false, nil
	}
	return namespace, err == nil, err
}

func (n *naming) savepointOwner(ctx context.Context, id string) (string, bool, error) {
	switch s, err := n.guard.controller.Savepoint(ctx, id); {
	case hasStatus(err, http.StatusNotFound):
		return "", false, nil
	case hasStatus(err, http.StatusConflict): // it is damaged
		return "", true, nil
	default:
		return n.guard.ownerOf(ctx, &s), err == nil, err
	}
}

func hasStatus(err error, status int) bool {
	p, ok := errors.AsType[*router.Problem](err)
	return ok && p.Status == status
}

// viewOf returns a catalog as the caller sees it.
func viewOf(ctx context.Context, c *names.Catalog) *names.View {
	return &names.View{Catalog: c, Scope: callerOf(ctx).scope, Visible: func(namespace string) bool { return canView(ctx, namespace) }}
}

// resolve is middleware that replaces the names in a request with IDs.
func (n *naming) resolve(hc huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(hc)
	err := enterScope(hc)
	if err == nil {
		err = n.resolveParameters(hc, r)
	}
	if err != nil {
		writeError(w, err)
		return
	}
	next(hc)
}

func (n *naming) resolveParameters(hc huma.Context, r *http.Request) error {
	ctx, cancel := context.WithTimeout(hc.Context(), callTimeout)
	defer cancel()
	c := callerOf(ctx)
	c.job = hc.Param("job")
	for _, catalog := range []*names.Catalog{&n.jobs, &n.savepoints} {
		// A deployment has its namespace in the body.
		if ref := hc.Param(catalog.Kind); ref != "" && hc.Operation().OperationID != "deploy-job" {
			id, err := viewOf(ctx, catalog).Resolve(ctx, ref, "")
			if err != nil {
				return err
			}
			r.SetPathValue(catalog.Kind, id)
		}
	}
	if err := n.resolveTimes(ctx, hc, r); err != nil {
		return err
	}
	c.at = hc.Query("at")
	for _, parameter := range savepointParameters(hc) {
		home, exists, err := n.jobOwner(ctx, hc.Param("job"))
		if !exists || !canView(ctx, home) {
			return err
		}
		id, err := viewOf(ctx, &n.savepoints).Resolve(ctx, hc.Query(parameter), home)
		if err != nil {
			return err
		}
		if !qualified.Is(hc.Query(parameter)) {
			if owner := n.foreignOwner(ctx, id, home); owner != "" {
				hc.AppendHeader("Weir-Warning", fmt.Sprintf("using savepoint %s, because namespace %s has none with that name",
					qualified.Join(qualified.Name(id), owner), home))
			}
		}
		overrideQuery(r, parameter, id)
	}
	return nil
}

func overrideQuery(r *http.Request, parameter, value string) {
	r.URL = new(*r.URL)
	r.URL.RawQuery = parameter + "=" + url.QueryEscape(value) + "&" + r.URL.RawQuery // the first value counts
}

// foreignOwner returns the namespace of a savepoint if the caller can see it and it is not home.
func (n *naming) foreignOwner(ctx context.Context, id, home string) string {
	// The operation that reads the savepoint reports errors.
	if owner, exists, _ := n.savepointOwner(ctx, id); exists && owner != home && canView(ctx, owner) {
		return owner
	}
	return ""
}

// savepointParameters returns the query parameters in which a state query names a savepoint.
func savepointParameters(hc huma.Context) (parameters []string) {
	for _, p := range hc.Operation().Parameters {
		if !slices.Contains([]string{"at", "from", "to"}, p.Name) || hc.Query(p.Name) == "" {
			continue
		}
		if _, err := strconv.ParseUint(hc.Query(p.Name), 10, 64); err != nil {
			parameters = append(parameters, p.Name)
		}
	}
	return parameters
}

// newSavepoint calls create with the ID for a new savepoint of a job. The Controller derives the ID
// for an empty name from that of the job.
func newSavepoint[V any](ctx context.Context, n *naming, job, ref string, create func(ctx context.Context, job, id string) (V, error)) (none V, _ error) {
	if ref == "" || n.guard.directory == nil {
		return create(ctx, job, ref)
	}
	home, err := n.guard.lookUpNamespace(ctx, job)
	if err != nil {
		return none, err
	}
	name, namespace := qualified.Split(ref)
	if namespace != "" && namespace != home {
		return none, newProblem(http.StatusUnprocessableEntity, "savepoint-name", "invalid savepoint name",
			fmt.Sprintf("%q: a savepoint belongs to the namespace of its job, which is %s; use the name %q", ref, home, name))
	}
	id, release, err := viewOf(ctx, &n.savepoints).Claim(ctx, name, home, n.qualify || qualified.Is(job))
	if err != nil {
		return none, err
	}
	defer release()
	return create(ctx, job, id)
}

// display is a huma.Transformer that replaces the IDs in a response with names. Messages keep their
// IDs, which are valid names too.
func (n *naming) display(hc huma.Context, _ string, response any) (any, error) {
	ctx, cancel := context.WithTimeout(hc.Context(), callTimeout)
	defer cancel()
	jobs, savepoints := viewOf(ctx, &n.jobs), viewOf(ctx, &n.savepoints)
	name := func(id *string) { *id = jobs.Display(ctx, *id, "") }
	job := func(v *jobmanager.JobView) {
		v.Name, v.Savepoint = jobs.Display(ctx, v.Name, v.Namespace), savepoints.Display(ctx, v.Savepoint, v.Namespace)
		// Describing a job must not need the storage, so the ID stays if a namesake could be visible.
		if from, namespace := qualified.Split(v.From); namespace == v.Namespace && confinedTo(ctx, namespace) {
			v.From = from
		}
	}
	savepoint := func(v *jobmanager.SavepointView) {
		v.Namespace = n.guard.ownerOf(ctx, v)
		v.Name, v.Job = savepoints.Display(ctx, v.Name, v.Namespace), jobs.Display(ctx, v.Job, v.Namespace)
		v.UsedBy = editAll(v.UsedBy, name)
	}
	switch v := response.(type) {
	case jobmanager.JobView:
		job(&v)
		return v, nil
	case []jobmanager.JobView:
		return editAll(v, job), nil
	case jobmanager.SavepointView:
		savepoint(&v)
		return v, nil
	case []jobmanager.SavepointView:
		return editAll(v, savepoint), nil
	case []jobmanager.JobSummary:
		if hc.Query("job") == "" && !slices.ContainsFunc(v, func(s jobmanager.JobSummary) bool { return qualified.Is(s.Name) }) {
			break // the list is complete, so no name is ambiguous
		}
		return editAll(v, func(s *jobmanager.JobSummary) { s.Name = jobs.Display(ctx, s.Name, s.Namespace) }), nil
	case []jobmanager.VersionView:
		return editAll(v, func(s *jobmanager.VersionView) { s.Spec.Name = qualified.Name(s.Spec.Name) }), nil
	case PolicyView:
		violations := map[string]string{}
		for id, reason := range v.Violations {
			violations[jobs.Display(ctx, id, "")] = reason
		}
		v.Violations = violations
		return v, nil
	case jobmanager.DeployedView:
		name(&v.Job)
		return v, nil
	case jobmanager.GraphView:
		name(&v.Job)
		return v, nil
	case jobmanager.ShadowView:
		name(&v.Job)
		name(&v.BaselineJob)
		name(&v.CandidateJob)
		return v, nil
	}
	return response, nil
}

// confinedTo reports whether all plain names of the request are in one namespace.
func confinedTo(ctx context.Context, namespace string) bool {
	c := callerOf(ctx)
	return c.scope == namespace || slices.Equal(c.Namespaces(access.Viewer), []string{namespace})
}

// editAll returns an edited copy of items.
func editAll[V any](items []V, edit func(*V)) []V {
	items = slices.Clone(items)
	for i := range items {
		edit(&items[i])
	}
	return items
}
