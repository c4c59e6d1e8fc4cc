package gitops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	finalizer   = "weir.run/stop-job"
	ownerPrefix = backup.ResourceOwner
	startTime   = 2 * time.Minute

	// The values of jobmanager.Owner.Stop. A stop is recorded before it is made, so that it is undone
	// even if its leader dies. Until it is recorded as done, it is repeated.
	stopRequested = "requested"
	stopDone      = "done"

	// The previous version is not started in place of a release, because it may be why the job was stopped.
	notRunning = "the job is not running until this release is deployed; to start the previous version, restore its documents or run weir resume\n"
)

// jobPass is a pass over a WeirJob.
type jobPass struct {
	*pass
	grant grant
	api   client // its principal's name is also that of the owner
	ref   string // NAME@NAMESPACE

	view  jobmanager.JobView // without a UID if the job does not exist
	owner jobmanager.Owner
}

// job reconciles a WeirJob.
func (p *pass) job(ctx context.Context) (outcome, error) {
	o := p.object
	g, denial, err := p.grantOf(o.Metadata.Namespace)
	j := &jobPass{pass: p, grant: g}
	switch {
	case o.deleting():
		return j.finalize(ctx, err)
	case err != nil:
		return outcome{}, err
	case denial != "":
		return p.await(notGranted.because("%s", denial)), nil
	}
	namespace := g.object.Metadata.Name
	j.address(qualified.Join(o.jobName(), namespace))
	if o.Status.JobUID != "" && o.Status.Job != j.ref {
		return invalid.because("this resource belongs to job %s, but now names %.512s, which would not have its state; "+
			"restore the name or the grant, or delete the resource and apply it again", o.Status.Job, j.ref), nil
	}
	body, err := o.moduleYAML(namespace)
	if err != nil {
		return invalid.because("%v", err), nil
	}
	p.next.Job = j.ref
	if err := j.read(ctx); refusalOf(err) != nil {
		return invalid.because("%v", err), nil
	} else if err != nil {
		return outcome{}, err
	}
	if wait, err := j.awaitRecovery(ctx); wait.reason != "" || err != nil {
		return wait, err
	}
	if obstacle := j.obstacle(); obstacle.reason != "" {
		return obstacle, nil
	}
	if !slices.Contains(o.Metadata.Finalizers, finalizer) {
		if err := p.set(ctx, "/metadata/finalizers", append(slices.Clone(o.Metadata.Finalizers), finalizer)); err != nil {
			return outcome{}, err
		}
	}
	return j.converge(ctx, body)
}

// address selects the job.
func (j *jobPass) address(ref string) {
	_, namespace := qualified.Split(ref)
	j.ref, j.api = ref, j.client(ownerPrefix+j.object.key(), access.Deployer, namespace)
}

func (j *jobPass) path() string { return "/v1/jobs/" + url.PathEscape(j.ref) }

func (j *jobPass) exists() bool { return j.view.UID != "" }

func (j *jobPass) owned() bool { return j.owner.Name == j.api.principal.Name }

// halted reports whether a user, or the end of its input, has stopped the job.
func (j *jobPass) halted() bool {
	return slices.Contains([]jobmanager.JobState{jobmanager.Finished, jobmanager.Canceled, jobmanager.Suspended}, j.view.State)
}

func (j *jobPass) down() bool { return j.halted() || j.view.State == jobmanager.Failed }

// read gets the job, which may not exist.
func (j *jobPass) read(ctx context.Context) error {
	j.view, j.owner = jobmanager.JobView{}, jobmanager.Owner{}
	err := j.api.get(ctx, j.path(), &j.view)
	if p, ok := errors.AsType[*router.Problem](err); ok && p.Type == "unknown-job" {
		return nil
	}
	if j.view.Owner != nil {
		j.owner = *j.view.Owner
	}
	if j.owned() {
		j.next.JobUID, j.next.Version = j.view.UID, j.view.Version
	}
	return err
}

// obstacle returns why the resource may not change its job, or the zero value.
func (j *jobPass) obstacle() outcome {
	switch {
	case j.view.UnconfirmedBackup != "":
		return restored.because("job %s was restored from backup %s; after the original is gone, run weir backups resume --original-gone", j.ref, j.view.UnconfirmedBackup)
	case !j.exists() || j.owned():
		return outcome{}
	case j.ownerExists():
		return notOwned.because("job %s belongs to %s; choose another name, or delete that resource and set adopt: true", j.ref, j.owner.Name)
	case !j.object.Spec.Adopt:
		return notOwned.because("job %s exists and does not belong to this resource; choose another name, or set adopt: true to take it over", j.ref)
	}
	return outcome{}
}

// ownerExists reports whether the job's owner is a resource that may still name it.
func (j *jobPass) ownerExists() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	key, ok := strings.CutPrefix(j.owner.Name, ownerPrefix)
	w := j.workers[kubeapi.WeirJobs][key]
	return ok && w != nil && w.object != nil && (w.object.Status.JobUID == "" || w.object.Status.Job == j.ref)
}

// converge makes the change that is due, if any, and reports the job's condition.
func (j *jobPass) converge(ctx context.Context, body []byte) (result outcome, err error) {
	spec := &j.object.Spec
	revision, run := spec.revision(), spec.Running == nil || *spec.Running
	j.next.Release, j.next.Replaces = "", ""
	switch {
	case !run && !j.exists():
		return stopped.because("running is false, so the job has not been created"), nil
	case !run && (!j.owned() || j.owner.Stop != stopDone || j.owner.Restored != ""):
		result, err = j.attempt(ctx, "stopping the job", j.stop)
	case run && j.owner.Revision != revision:
		// The count makes a return to earlier content a new release, with its own key and consent.
		j.next.Release = hashOf(j.api.principal.Name, j.view.UID, j.owner.Releases, revision)
		j.next.Replaces = hashOf(cmp.Or(j.owner.Current, j.view.Version), j.view.Stops)
		if last := &j.object.Status; j.object.reported().reason != "" && last.Release == j.next.Release && last.Replaces != j.next.Replaces {
			j.next.Replaces = last.Replaces
			return differs.because("the job was changed, paused or stopped in Weir while this release was pending; " +
				"nothing is deployed until the resource changes, for example its redeploy"), nil
		}
		result, err = j.attempt(ctx, "deploying a version", func(ctx context.Context) error { return j.deploy(ctx, body, revision) })
		result.message = strings.TrimPrefix(result.message, notRunning) // a refusal is reused
		if j.down() && err != nil {
			err = fmt.Errorf("%s%w", notRunning, err)
		} else if j.down() {
			result.message = notRunning + result.message
		}
	case run && j.restoredDiffers():
		return differs.because("the backup has version %d, which an operator chose instead of this resource's version %d, so the job stays stopped; "+
			"to start it as it is, run weir resume %s; to deploy the resource, change its redeploy", j.view.Version, j.owner.Version, j.ref), nil
	case run && (!j.owned() || j.owner.Stop != ""):
		result, err = j.attempt(ctx, "resuming the job", j.resume)
	}
	if result.reason != "" || err != nil {
		return result, err
	}
	return j.health(run), nil
}

// attempt makes a change and reads the job again, unless the change was refused and nothing has
// changed since. It returns an outcome only for a refusal.
func (j *jobPass) attempt(ctx context.Context, what string, change func(context.Context) error) (outcome, error) {
	if last := j.object.reported(); last.reason == refused && !j.retryDue() {
		j.waiting = !j.next.WaitingSince.IsZero()
		// Reading a quota asks every job of the namespace, so the grant's copy is tried first.
		if j.stillRefused() {
			return last, nil
		}
		if err := j.readQuota(ctx); err != nil || j.stillRefused() {
			return last, err
		}
		j.waiting = false
	}
	if err := j.begin(ctx, what); err != nil {
		return outcome{}, err
	}
	err := change(ctx)
	if refusal := refusalOf(err); refusal != nil {
		_ = j.readQuota(ctx) // an older copy causes at most one more attempt
		j.next.Refusal = j.circumstances(refusal.Type == quotaExceeded)
		return j.refuse(refusal.Title, refusal.Type, refusal.Detail), nil
	} else if err != nil {
		return outcome{}, err
	}
	j.next.Release, j.next.Replaces = "", ""
	return outcome{}, j.read(ctx)
}

func (j *jobPass) readQuota(ctx context.Context) error {
	var quota jobmanager.QuotaView
	err := j.api.get(ctx, "/v1/quotas/"+j.grant.object.Metadata.Name, &quota)
	if err == nil {
		j.grant.limits, j.grant.used = quota.Limits, quota.Used
	}
	return err
}

// circumstances identifies what could change a refusal, apart from the spec.
func (j *jobPass) circumstances(withUsage bool) string {
	id, used := hashOf(j.ref, j.view.UID, j.grant.policy, j.grant.limits), &j.grant.used
	if withUsage {
		return hashOf(id, used.Slots, used.Functions, used.Modules)
	}
	return id
}

func (j *jobPass) stillRefused() bool {
	return j.next.Refusal == j.circumstances(false) || j.next.Refusal == j.circumstances(true)
}

// begin also proves that the grant is current, because the two watches are independent.
func (j *jobPass) begin(ctx context.Context, what string) error {
	var current resource
	name := j.grant.object.Metadata.Name
	if err := j.get(ctx, kubeapi.WeirNamespaces, "", name, &current); err != nil {
		return err
	}
	if !current.sameSpec(j.grant.object) {
		return fmt.Errorf("%w %s", errUnapplied, name)
	}
	return j.pass.begin(ctx, what)
}

func (j *jobPass) deploy(ctx context.Context, body []byte, revision string) error {
	stored, _ := j.turns.LoadOrStore(j.grant.object.Metadata.Name, semaphore.NewWeighted(deployments))
	turn := stored.(*semaphore.Weighted)
	if !turn.TryAcquire(1) {
		if err := turn.Acquire(ctx, 1); err != nil {
			return err
		}
		if err := j.begin(ctx, "deploying a version"); err != nil { // the wait can be long
			turn.Release(1)
			return err
		}
	}
	defer turn.Release(1)
	query := url.Values{"owner": {j.api.principal.Name}, "revision": {revision}, "stops": {fmt.Sprint(j.view.Stops)}}
	if allow := j.object.Spec.Allow; allow.Release == j.next.Release {
		query.Set("allowIncompatibleWorkflows", fmt.Sprint(allow.IncompatibleWorkflows))
		query.Set("allowNonRestoredState", fmt.Sprint(allow.NonRestoredState))
	}
	// A rollback restores an earlier ETag. The key keeps a late duplicate from undoing it.
	header := http.Header{"Content-Type": {"application/yaml"}, "Idempotency-Key": {hashOf(j.next.Release, j.view.ETag)}}
	if j.exists() {
		header.Set("If-Match", j.view.ETag)
	} else {
		header.Set("If-None-Match", "*")
	}
	return j.api.call(ctx, http.MethodPut, j.path()+"?"+query.Encode(), header, body, nil)
}

// record makes the resource the job's owner.
func (j *jobPass) record(ctx context.Context, stop string) error {
	owner := struct {
		Name string `json:"name"`
		Stop string `json:"stop,omitempty"`
	}{j.api.principal.Name, stop}
	return j.api.call(ctx, http.MethodPut, j.path()+"/owner", http.Header{"If-Match": {j.view.ETag}}, owner, nil)
}

func (j *jobPass) stop(ctx context.Context) error {
	if !j.halted() {
		if err := j.record(ctx, stopRequested); err != nil {
			return err
		}
		if err := j.api.call(ctx, http.MethodPost, j.path()+":stop", nil, nil, nil); err != nil {
			return err
		}
	}
	return j.record(ctx, stopDone)
}

// resume undoes an owner's stop, but not an operator's pause.
func (j *jobPass) resume(ctx context.Context) error {
	if j.owner.Stop == stopRequested { // it may still be in progress
		if err := j.stop(ctx); err != nil {
			return err
		}
	}
	if j.owner.Stop == stopRequested || j.owner.Stop == stopDone && j.down() {
		if err := j.api.call(ctx, http.MethodPost, j.path()+":resume", nil, nil, nil); err != nil {
			return err
		}
	}
	return j.record(ctx, "")
}

// starting reports whether a job's problem is a wait that each start can have, as for a new pod.
// Flux would fail a release at once if that were reported as a stall.
func starting(v *jobmanager.JobView) bool {
	return (v.Problem.Code == "slots" || v.Problem.Code == "waiting") && time.Since(v.Since) < startTime
}

// health describes a job for which no change is due.
func (j *jobPass) health(run bool) outcome {
	switch v, last := &j.view, j.object.reported(); {
	case !run && j.down():
		return stopped.because("running is false")
	case v.State == jobmanager.Reconciling && last.reason != "" && last.reason != retrying: // a failover
		return last
	case !run:
		return differs.because("running is false, but the job was started in Weir; stop it with weir stop, or set running: true")
	case j.owner.Current != j.owner.Version:
		return differs.because("this resource deployed version %d, but the job was changed to version %d in Weir; "+
			"nothing is deployed until documents or redeploy changes", j.owner.Version, v.Version)
	case v.Problem != nil && v.Problem.Severity == "error" && !starting(v):
		return stalled.because("%s\n%s", v.Problem.Reason, v.Problem.Advice)
	case v.State == jobmanager.Finished:
		return finished.because("the job was stopped in Weir, or has reached the end of its input")
	case j.halted():
		return paused.because("the job was paused or canceled in Weir; weir resume starts it")
	case v.State == jobmanager.Running || v.State == jobmanager.Sleeping || last.reason == running: // such as a rescale
		return running.because("the job has the documents of this resource")
	case v.Waiting != "":
		return progressing.because("the job is waiting for %s", v.Waiting)
	default:
		return progressing.because("the job is %s", v.State)
	}
}
