package gitops

import (
	"context"
	"slices"

	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/base/qualified"
)

// finalize stops the job of a resource that is being deleted, and then lets the deletion proceed.
// unknown is the error of grantOf.
func (j *jobPass) finalize(ctx context.Context, unknown error) (outcome, error) {
	if !slices.Contains(j.object.Metadata.Finalizers, finalizer) {
		return outcome{}, nil
	}
	// Kubernetes marks a definition as deleted before it deletes the definition's resources.
	var definition struct{ Metadata kubeapi.Metadata }
	if err := j.get(ctx, kubeapi.Definitions, "", "weirjobs.weir.run", &definition); err != nil {
		return outcome{}, err
	}
	if definition.Metadata.DeletionTimestamp == "" {
		if result, err := j.stopForDeletion(ctx, unknown); result.reason != "" || err != nil {
			return result, err
		}
	}
	others := slices.DeleteFunc(slices.Clone(j.object.Metadata.Finalizers), func(name string) bool { return name == finalizer })
	return outcome{}, j.set(ctx, "/metadata/finalizers", others)
}

// stopForDeletion returns the zero outcome once the resource has no job that runs. Owning the job is
// enough to stop it, so that a resource and its grant can be deleted in any order.
func (j *jobPass) stopForDeletion(ctx context.Context, unknown error) (outcome, error) {
	ref := j.object.Status.Job
	if ref == "" && j.grant.object == nil {
		return outcome{}, unknown
	} else if ref == "" { // the status was lost
		ref = qualified.Join(j.object.jobName(), j.grant.object.Metadata.Name)
	}
	j.address(ref)
	if err := j.read(ctx); err != nil {
		return outcome{}, err
	}
	if j.owned() {
		if err := j.pass.begin(ctx, "stopping the job"); err != nil {
			return outcome{}, err
		}
		if err := j.stop(ctx); err != nil {
			return outcome{}, err
		}
	}
	return outcome{}, j.cfg.Leading(ctx) // a replaced leader may have missed the job
}
