package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// This file finds the namespaces of jobs, savepoints and modules, and makes those of other
// namespaces look absent.

// inventory describes the jobs and savepoints that a guard protects.
type inventory interface {
	Jobs(ctx context.Context) ([]jobmanager.JobView, error)
	Job(ctx context.Context, job string) (jobmanager.JobView, error)
	Versions(ctx context.Context, job string) ([]jobmanager.VersionView, error)
	Savepoint(ctx context.Context, savepoint string) (jobmanager.SavepointView, error)
}

// directory is an optional extension of Controller. A Controller that has it accepts qualified
// names as IDs. Its methods do not wait for a job.
type directory interface {
	NamespaceOf(ctx context.Context, job string) (string, error)
	KafkaOwner(ctx context.Context, job string) (namespace string, _ error)
	JobIDs(ctx context.Context) ([]string, error)
	SavepointIDs(ctx context.Context) ([]string, error)
	IsLegacyJob(ctx context.Context, job string) (bool, error)
	IsLegacySavepoint(ctx context.Context, savepoint string) (bool, error)
}

func (g *guard) lookUpNamespace(ctx context.Context, job string) (string, error) {
	if g.directory != nil {
		return g.directory.NamespaceOf(ctx, job)
	}
	view, err := g.controller.Job(ctx, job)
	return view.Namespace, err
}

func (g *guard) jobNamespace(ctx context.Context, job string) (string, error) {
	namespace, err := g.lookUpNamespace(ctx, job)
	return reveal(ctx, namespace, err,
		newProblem(http.StatusNotFound, "unknown-job", "no such job", fmt.Sprintf("job %.256q does not exist; see weir jobs", job)))
}

func (g *guard) savepointNamespace(ctx context.Context, name string) (string, error) {
	view, err := g.controller.Savepoint(ctx, name)
	view.Name = name // also if it is damaged
	return reveal(ctx, g.ownerOf(ctx, &view), err,
		newProblem(http.StatusNotFound, "unknown-savepoint", "no such savepoint", fmt.Sprintf("savepoint %.256q does not exist; see weir savepoints list", name)))
}

// ownerOf returns the namespace of a savepoint. An incomplete one records only its job.
func (g *guard) ownerOf(ctx context.Context, s *jobmanager.SavepointView) string {
	if _, namespace := qualified.Split(s.Name); namespace != "" {
		return namespace
	}
	if s.Namespace == "" && s.Job != "" {
		if job, err := g.controller.Job(ctx, s.Job); err == nil && job.UID == s.UID {
			return job.Namespace
		}
	}
	return s.Namespace
}

// reveal returns the result of a namespace lookup, or absent if the caller may not know it. A
// cluster-wide role needs no result, so that an admin can delete what is too damaged to describe.
func reveal(ctx context.Context, namespace string, err, absent error) (string, error) {
	if canView(ctx, namespace) {
		return cmp.Or(namespace, access.AllNamespaces), nil
	}
	if p, ok := errors.AsType[*router.Problem](err); err == nil || ok && p.Status < http.StatusInternalServerError {
		return "", absent
	}
	return "", err
}

// checkSavepointParameters checks the savepoints that a state query reads instead of a checkpoint.
func (g *guard) checkSavepointParameters(hc huma.Context) error {
	for _, parameter := range savepointParameters(hc) {
		if _, err := g.savepointNamespace(hc.Context(), hc.Query(parameter)); err != nil {
			return err
		}
	}
	return nil
}

// authorizeDeployment checks that the caller may use a job's namespace and savepoint. The
// JobManager checks the namespace policy.
func (g *guard) authorizeDeployment(ctx context.Context, job *functions.Job, savepoint string) error {
	if g.access == nil {
		return nil
	}
	c := callerOf(ctx)
	if err := c.Require(access.Deployer, job.Namespace); err != nil {
		return fmt.Errorf("%w; set namespace in module.yaml to %s", err, strings.Join(c.Namespaces(access.Deployer), " or "))
	}
	c.audit.Namespace = job.Namespace
	if savepoint == "" {
		return nil
	}
	_, err := g.savepointNamespace(ctx, savepoint)
	return err
}

// recordDeployment lets a job's namespace use its modules, which someone else may have uploaded.
func (g *guard) recordDeployment(ctx context.Context, job *functions.Job, version int) {
	if g.access == nil {
		return
	}
	callerOf(ctx).audit.Detail = fmt.Sprintf("version %d", version)
	for i := range job.Modules {
		if m := &job.Modules[i]; !m.Remote() {
			if err := g.access.Store.GrantModule(ctx, m.Digest, job.Namespace); err != nil {
				g.log.Warn("cannot record the namespace of a module; its next deployment may need an upload", "job", job.Name, "err", err)
			}
		}
	}
}

// checkModule returns ErrNoModule unless the module belongs to a namespace that the caller can view.
func (g *guard) checkModule(ctx context.Context, digest string) error {
	if g.access == nil {
		return nil
	}
	owned, err := g.access.Store.HasModule(ctx, callerOf(ctx).Principal, digest)
	if err == nil && !owned {
		return ErrNoModule
	}
	return err
}

// describeOwn is Modules.Describe for the caller's modules.
func (g *guard) describeOwn(ctx context.Context, digest string) (*functions.Description, error) {
	if err := g.checkModule(ctx, digest); err != nil {
		return nil, err
	}
	return g.modules.Describe(ctx, digest)
}

// forUploader charges work on a module to the namespaces in which the caller may deploy.
func forUploader(ctx context.Context) context.Context {
	return turns.For(ctx, strings.Join(callerOf(ctx).Namespaces(access.Deployer), ","))
}

// upload stores a module for the namespaces in which the caller may deploy.
func (g *guard) upload(ctx context.Context, module io.Reader) (Uploaded, error) {
	c := callerOf(ctx)
	uploaded, err := g.modules.Put(forUploader(ctx), module)
	if err != nil || g.access == nil {
		return uploaded, err
	}
	c.audit.Detail = uploaded.Digest
	uploaded.Existed = uploaded.Existed && g.checkModule(ctx, uploaded.Digest) == nil
	for _, namespace := range c.Namespaces(access.Deployer) {
		if err := g.access.Store.GrantModule(ctx, uploaded.Digest, namespace); err != nil {
			return Uploaded{}, err
		}
	}
	return uploaded, nil
}
