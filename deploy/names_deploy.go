package deploy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/deploy/internal/names"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// maxJobIDBytes leaves room in a file name for the timestamp of a default savepoint name.
const maxJobIDBytes = 230

// groupOffsets is the startup position that reads a consumer group.
const groupOffsets = "group-offsets"

// checkJobName returns an error unless the path of a deployment and its document name the same job.
func checkJobName(ctx context.Context, ref string, job *functions.Job) error {
	name, namespace := qualified.Split(ref)
	if job.Name = cmp.Or(job.Name, name); job.Name != name {
		return newProblem(http.StatusUnprocessableEntity, "job-name", "job name mismatch",
			fmt.Sprintf("the name is %q in the path but %q in the document", name, job.Name))
	}
	if namespace = cmp.Or(namespace, callerOf(ctx).scope); namespace != "" && job.Namespace != namespace {
		return newProblem(http.StatusUnprocessableEntity, "job-name", "job namespace mismatch",
			fmt.Sprintf("the request is for namespace %q, but the job is in %.256q; set namespace in module.yaml", namespace, job.Namespace))
	}
	return nil
}

// checkShadowTarget returns an error if the job with this ID is not in the namespace of its shadow.
// An older CLI always sends the plain name, which can select a namesake.
func (n *naming) checkShadowTarget(ctx context.Context, id string, shadow *functions.Job) error {
	owner, exists, err := n.jobOwner(ctx, id)
	if !exists || owner == shadow.Namespace {
		return err
	}
	return newProblem(http.StatusUnprocessableEntity, "shadow-unsupported", "this version cannot run as a shadow", fmt.Sprintf(
		"the job is in namespace %s, but the new version is in %s; nothing was changed\n"+
			"to select %s, upgrade the CLI or use a token for only that namespace",
		owner, shadow.Namespace, qualified.Join(qualified.Name(id), shadow.Namespace)))
}

// assignID replaces the name of a validated job with its ID, which is reserved until release is
// called. savepoint is the ID of the savepoint that the job starts from, if any.
func (n *naming) assignID(ctx context.Context, job *functions.Job, savepoint string) (release func(), _ error) {
	if n.guard.directory == nil { // this Controller has cluster-wide names
		if n.guard.access != nil {
			if namespace, exists, _ := n.jobOwner(ctx, job.Name); exists && namespace != job.Namespace {
				return nil, access.NameTaken(job.Name)
			}
		}
		return func() {}, nil
	}
	qualify, err := n.prefersQualified(ctx, job, savepoint)
	if err != nil {
		return nil, err
	}
	id, release, err := viewOf(ctx, &n.jobs).Claim(ctx, job.Name, job.Namespace, qualify)
	if len(id) > maxJobIDBytes {
		release()
		return nil, newProblem(http.StatusUnprocessableEntity, "job-name", "the job name is too long",
			fmt.Sprintf("%s has %d bytes, and the limit is %d; choose a shorter name", id, len(id), maxJobIDBytes))
	}
	if qualified.Is(id) {
		job.Qualify()
	}
	return release, err
}

// prefersQualified reports whether a new job gets a qualified ID.
func (n *naming) prefersQualified(ctx context.Context, job *functions.Job, savepoint string) (bool, error) {
	owner, exists, err := n.jobOwner(ctx, job.Name)
	if err == nil && !exists { // a deleted job may have left its consumer group and dead letters
		owner, err = n.guard.directory.KafkaOwner(ctx, job.Name)
	}
	if err != nil || owner != "" && owner != job.Namespace {
		return true, err
	}
	other := *job
	other.Qualify()
	if n.violations(other) < n.violations(*job) {
		return true, nil
	}
	if savepoint != "" {
		// A job that is restored under its name keeps its consumer group and dead letters.
		s, err := n.guard.controller.Savepoint(ctx, savepoint)
		if err != nil || s.Namespace == job.Namespace && qualified.Name(s.Job) == job.Name {
			return qualified.Is(s.Job), err
		}
	}
	return n.qualify, nil
}

// violations counts the reasons for which its namespace's policy would refuse a new job.
func (n *naming) violations(job functions.Job) int {
	x := n.guard.access
	if x == nil {
		return 0
	}
	job.ApplyKafkaPrefix(cmp.Or(job.KafkaPrefix, x.KafkaPrefix))
	job.StoreDeadLetters = job.KafkaOptional()
	switch err := x.Admit(&job, nil).(type) {
	case nil:
		return 0
	case interface{ Unwrap() []error }:
		return len(err.Unwrap())
	}
	return 1
}

// checkNamesakes compares a job, which has its ID, with the jobs of the same name in other
// namespaces. It returns notes for the user, who may have meant to upgrade one of those, or to
// start from a savepoint of the job's own namespace.
func (n *naming) checkNamesakes(ctx context.Context, job *functions.Job, savepoint string) (notes []string, _ error) {
	if n.guard.directory == nil || n.violations(*job) > 0 { // the Controller reports violations
		return nil, nil
	}
	name := qualified.Name(job.Name)
	entries, err := viewOf(ctx, &n.jobs).Named(ctx, name)
	if err != nil {
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(e names.Entry) bool { return e.ID == job.Name })
	if savepoint != "" {
		if owner := n.foreignOwner(ctx, savepoint, job.Namespace); owner != "" {
			notes = append(notes, fmt.Sprintf("savepoint %s belongs to namespace %s", qualified.Name(savepoint), owner))
		}
	}
	for _, e := range entries {
		if canView(ctx, e.Namespace) {
			notes = append(notes, "separate from job "+qualified.Join(name, e.Namespace))
		}
	}
	return notes, n.checkGroup(ctx, job, entries, savepoint)
}

// checkGroup returns an error if a job would start to use its plain name as a consumer group, and
// that group belongs to another namespace. Job.Qualify cannot prevent this for an ingress that starts
// from the group's offsets. Broker addresses are not compared, because a cluster has many.
func (n *naming) checkGroup(ctx context.Context, job *functions.Job, namesakes []names.Entry, savepoint string) error {
	for _, in := range withPlainGroup(job) {
		if len(namesakes) == 0 && in.Start.Type != groupOffsets {
			continue
		}
		if uses, err := n.usesPlainGroup(ctx, job.Name); uses || err != nil {
			return err
		}
		taken := newProblem(http.StatusConflict, "group-taken", "the consumer group belongs to another namespace", fmt.Sprintf(
			"ingress %s would share the offsets of group %s with a current or deleted job of the same name; set another consumerGroupId", in.ID, in.Group))
		for _, e := range namesakes {
			if uses, err := n.usesPlainGroup(ctx, e.ID); uses || err != nil {
				return cmp.Or(err, error(taken))
			}
		}
		if in.Start.Type == groupOffsets {
			if inherits, err := n.inheritsGroup(ctx, job, savepoint); inherits || err != nil {
				return cmp.Or(err, error(taken))
			}
		}
	}
	return nil
}

// inheritsGroup reports whether another namespace may have left offsets under a job's plain name.
// A job that starts from a savepoint of that name continues them on purpose.
func (n *naming) inheritsGroup(ctx context.Context, job *functions.Job, savepoint string) (bool, error) {
	name := qualified.Name(job.Name)
	owner, err := n.guard.directory.KafkaOwner(ctx, name)
	if err != nil || owner == "" || owner == job.Namespace {
		return false, err
	}
	if savepoint == "" {
		return true, nil
	}
	s, err := n.guard.controller.Savepoint(ctx, savepoint)
	return qualified.Name(s.Job) != name, err
}

// usesPlainGroup checks all versions of a job, because a rollback can return to any of them.
func (n *naming) usesPlainGroup(ctx context.Context, id string) (bool, error) {
	versions, err := n.guard.controller.Versions(ctx, id)
	if hasStatus(err, http.StatusNotFound) {
		return false, nil
	}
	return slices.ContainsFunc(versions, func(v jobmanager.VersionView) bool { return len(withPlainGroup(&v.Spec)) > 0 }), err
}

// withPlainGroup returns the Kafka ingresses whose consumer group is the job's plain name.
func withPlainGroup(job *functions.Job) []functions.Ingress {
	return slices.DeleteFunc(slices.Clone(job.Ingresses), func(in functions.Ingress) bool {
		return !in.Kafka() || in.Group != qualified.Name(job.Name)
	})
}
