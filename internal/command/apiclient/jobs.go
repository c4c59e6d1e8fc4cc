package apiclient

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// Upload sends a module, unless the server already has it.
func (c *Client) Upload(ctx context.Context, module []byte) (uploaded deploy.Uploaded, err error) {
	err = c.Get(ctx, &uploaded, "v1", "modules", fmt.Sprintf("sha256:%x", sha256.Sum256(module)))
	if p, ok := errors.AsType[*router.Problem](err); ok && p.Status == http.StatusNotFound {
		err = c.Do(ctx, http.MethodPost, "/v1/modules", http.Header{"Content-Type": {"application/wasm"}}, bytes.NewReader(module), &uploaded)
	}
	return uploaded, err
}

// CallFor is Call for a resource of the job that spec describes, in the namespace of spec. An older
// server has no routes for a namespace, and only one job with that name.
func (c *Client) CallFor(ctx context.Context, method string, spec *functions.Job, resource string, value, into any) error {
	name := qualified.Join(spec.Name, spec.Namespace)
	// This route only detects such a server. The names in its responses are not valid elsewhere.
	err := c.Get(ctx, nil, "v1", "namespaces", spec.Namespace, "jobs", spec.Name, "versions")
	if p, ok := errors.AsType[*router.Problem](err); ok && p.Type == "no-such-route" {
		name = spec.Name
	} else if err != nil {
		return err
	}
	return c.Call(ctx, method, Path("v1", "jobs", name, resource), value, into)
}

// WaitForJob polls until a job leaves its transitional states or reports what it is waiting for.
// With stopOnError, it also returns after a failed attempt. After limit, it returns the last view.
func (c *Client) WaitForJob(ctx context.Context, limit time.Duration, name string, stopOnError bool) (job jobmanager.JobView, err error) {
	err = Poll(ctx, limit, PollInterval, func() (bool, error) {
		var seen jobmanager.JobView
		if err := c.Get(ctx, &seen, "v1", "jobs", name); err != nil {
			return false, err
		}
		job = seen
		return !Transitional(job.State) || job.Waiting != "" || stopOnError && job.Error != "", nil
	})
	if job.Name != "" && errors.Is(err, context.DeadlineExceeded) {
		err = nil
	}
	return job, err
}

// Transitional reports whether a job leaves state without outside help. Cancelling does not count,
// because it may wait for a broker.
func Transitional(state jobmanager.JobState) bool {
	switch state {
	case jobmanager.Created, jobmanager.Failing, jobmanager.Restarting, jobmanager.Reconciling:
		return true
	}
	return false
}

// CurrentSpec returns the current version of a job, or an empty job if there is none.
func (c *Client) CurrentSpec(ctx context.Context, job string) (*functions.Job, error) {
	var versions []jobmanager.VersionView
	if err := c.Get(ctx, &versions, "v1", "jobs", job, "versions"); err != nil {
		return nil, err
	}
	for i := range versions {
		if versions[i].Current {
			return &versions[i].Spec, nil
		}
	}
	return &functions.Job{}, nil
}

// EachJob visits the jobs with the function types of their current versions.
func (c *Client) EachJob(ctx context.Context, visit func(job string, types []string)) error {
	var jobs []jobmanager.JobView
	if err := c.Get(ctx, &jobs, "v1", "jobs"); err != nil {
		return err
	}
	for i := range jobs {
		spec, err := c.CurrentSpec(ctx, jobs[i].Name)
		if err != nil {
			return err
		}
		visit(jobs[i].Name, FunctionTypes(spec))
	}
	return nil
}

// JobOf returns named if it is set, or else the only job that runs function.
func (c *Client) JobOf(ctx context.Context, named string, function functions.TypeName) (string, error) {
	if named != "" {
		return named, nil
	}
	var found, known []string
	err := c.EachJob(ctx, func(job string, types []string) {
		if slices.Contains(types, function.String()) || slices.Contains(types, function.AnyName().String()) {
			found = append(found, job)
		}
		known = append(known, types...)
	})
	switch {
	case err != nil:
		return "", err
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return "", usererr.New(fmt.Sprintf("%d jobs run function type %s: %s", len(found), function, strings.Join(found, ", ")), "select one with --job")
	}
	f := &usererr.Error{Code: usererr.ExitFailed, Message: fmt.Sprintf("no job runs function type %s", function)}
	if len(known) > 0 {
		f.Hints = append(f.Hints, "deployed function types: "+strings.Join(known, ", "))
	}
	return "", f
}

// FunctionTypes returns the names of the function types in a job.
func FunctionTypes(job *functions.Job) []string {
	var names []string
	for _, m := range job.Modules {
		for _, t := range m.Types() {
			names = append(names, t.String())
		}
	}
	return names
}

// FormerJobOf returns the only job that has function in a retained version, or else notFound.
func (c *Client) FormerJobOf(ctx context.Context, function functions.TypeName, notFound error) (string, error) {
	var jobs []jobmanager.JobView
	if err := c.Get(ctx, &jobs, "v1", "jobs"); err != nil {
		return "", err
	}
	declares := func(v jobmanager.VersionView) bool {
		return slices.Contains(FunctionTypes(&v.Spec), function.String()) || v.Spec.EndpointFor(function) != nil
	}
	var found []string
	for i := range jobs {
		var versions []jobmanager.VersionView
		if err := c.Get(ctx, &versions, "v1", "jobs", jobs[i].Name, "versions"); err != nil {
			return "", err
		}
		if slices.ContainsFunc(versions, declares) {
			found = append(found, jobs[i].Name)
		}
	}
	if len(found) != 1 {
		return "", notFound
	}
	return found[0], nil
}
