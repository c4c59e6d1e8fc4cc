package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/ociref"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/oci"
)

// pullModules stores the modules that a job names in registries, as uploads of its namespace. It
// sets their digests and pins their references, so that nothing after it needs a registry.
func (a *API) pullModules(ctx context.Context, job *functions.Job) error {
	if !slices.ContainsFunc(job.Modules, func(m functions.Module) bool { return ociref.Is(m.File) }) {
		return nil
	}
	// A job in JSON is still unchecked, and its descriptions are only the client's claims.
	bare := *job
	bare.Modules = editAll(job.Modules, func(m *functions.Module) {
		m.Description = nil
		if m.Remote() {
			m.DescribeRemote()
		}
	})
	if err := invalid(bare.Validate()); err != nil {
		return err
	}
	pulled, err := a.pulledBefore(ctx, job)
	if err != nil {
		return err
	}
	for i := range job.Modules {
		m := &job.Modules[i]
		ref, err := ociref.Parse(m.File)
		if err != nil { // it is a file
			continue
		}
		digest, stored := pulled[untagged(ref)]
		if stored {
			_, err = a.cfg.Modules.Get(digest)
		}
		if !stored || err != nil { // a pull also repairs a damaged file
			if ref, digest, err = a.pull(ctx, job.Namespace, ref, m.Registry); err != nil {
				return err
			}
		}
		if m.Digest != "" && m.Digest != digest {
			return pullProblem(ref, fmt.Errorf("its module is %s, but the job says %.80q; remove digest, which the reference determines", digest, m.Digest))
		}
		m.File, m.Digest = ref.String(), digest
		if x := a.cfg.Access; x != nil {
			if err := x.Store.GrantModule(ctx, digest, job.Namespace); err != nil {
				return err
			}
		}
	}
	return nil
}

func untagged(ref ociref.Ref) ociref.Ref {
	ref.Tag = ""
	return ref
}

// pulledBefore returns the digests of the modules in a job's versions, by their untagged references.
func (a *API) pulledBefore(ctx context.Context, job *functions.Job) (map[ociref.Ref]string, error) {
	namesakes, err := viewOf(ctx, &a.names.jobs).Named(ctx, job.Name)
	pulled := map[ociref.Ref]string{}
	for _, e := range namesakes {
		if e.Namespace != job.Namespace {
			continue
		}
		versions, _ := a.guard.controller.Versions(ctx, e.ID) // the deployment reports errors
		for i := range versions {
			for _, m := range versions[i].Spec.Modules {
				if ref, err := ociref.Parse(m.File); err == nil && ref.Digest != "" {
					pulled[untagged(ref)] = m.Digest
				}
			}
		}
	}
	return pulled, err
}

// pull stores one module, and returns its pinned reference and its digest.
func (a *API) pull(ctx context.Context, namespace string, ref ociref.Ref, settings *functions.ModuleRegistry) (ociref.Ref, string, error) {
	client, err := a.registryClient(namespace, cmp.Or(settings, &functions.ModuleRegistry{}))
	if err != nil {
		return ref, "", pullProblem(ref, err)
	}
	transfer, cancel := context.WithTimeout(ctx, uploadTimeout)
	defer cancel()
	artifact, err := client.Resolve(transfer, ref)
	if err != nil {
		return ref, "", pullProblem(ref, err)
	}
	if artifact.Size > MaxModuleBytes {
		return ref, "", moduleTooLarge()
	}
	if a.owns(ctx, namespace, artifact) {
		return artifact.Ref, artifact.Digest, nil
	}
	var refused error
	if err := artifact.Read(transfer, func(r io.Reader) { _, refused = a.cfg.Modules.Put(ctx, r) }); err != nil {
		return ref, "", pullProblem(ref, err)
	}
	return artifact.Ref, artifact.Digest, refused
}

// owns reports whether a namespace already has an artifact's module. If only another namespace has
// it, the registry must send it, because a manifest is no proof of possession.
func (a *API) owns(ctx context.Context, namespace string, artifact *oci.Artifact) bool {
	if x := a.cfg.Access; x != nil {
		member := access.Principal{Grants: []access.Grant{{Role: access.Viewer, Namespace: namespace}}}
		if owned, _ := x.Store.HasModule(ctx, member, artifact.Digest); !owned { // after an error, it is pulled again
			return false
		}
	}
	module, err := a.cfg.Modules.Get(artifact.Digest)
	return err == nil && int64(len(module)) == artifact.Size
}

// registryClient resolves a module's secrets, and confines the client to the namespace's policy.
func (a *API) registryClient(namespace string, r *functions.ModuleRegistry) (_ *oci.Client, err error) {
	client := &oci.Client{Username: r.Username, Password: r.Password, DockerConfig: r.DockerConfig, CACert: r.CACert, PlainHTTP: r.PlainHTTP}
	if x := a.cfg.Access; x != nil {
		if err := x.Allow(namespace, functions.UsesSecret, r.Username, r.Password, r.DockerConfig, r.CACert); err != nil {
			return nil, err
		}
		client.Allow = func(u *url.URL) error { return x.Allow(namespace, functions.UsesURL, u.String()) }
	}
	var lookup functions.Lookup
	if a.cfg.Secrets != nil {
		lookup = a.cfg.Secrets.Lookup
	}
	for _, text := range []*string{&client.Username, &client.Password, &client.DockerConfig, &client.CACert} {
		if *text, err = functions.ResolveSecret(*text, lookup); err != nil {
			return nil, err
		}
	}
	return client, nil
}

// pullProblem tells an outage, which a client should retry, from a refusal.
func pullProblem(ref ociref.Ref, err error) error {
	detail := fmt.Sprintf("%s: %.1000s", ref, err.Error())
	switch {
	case errors.Is(err, access.ErrForbidden):
		return fmt.Errorf("pull %s: %w", ref, err)
	case errors.Is(err, oci.ErrUnavailable):
		return newProblem(http.StatusServiceUnavailable, "registry-unavailable", "cannot pull a module", detail+"; nothing was changed, so try again")
	}
	return newProblem(http.StatusUnprocessableEntity, "pull-refused", "cannot pull a module", detail)
}
