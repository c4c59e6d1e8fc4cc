package deploy

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/weir-run/weir/internal/shared/conditional"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// queueTimeout limits how long a request waits for earlier changes of its job.
const queueTimeout = 10 * time.Minute

var (
	// deployments are the operations that take an Idempotency-Key. They enter the queue themselves,
	// after they have read their bodies.
	deployments = []string{"deploy-job", "replace-module"}
	// otherChanges are the remaining operations that change a job's definition.
	otherChanges = []string{"rollback-job", "rollback-to-job", "scale-job", "promote-shadow-job", "restore-job", "rollback-with-state-job", "delete-job", "set-owner"}
)

// receiptKeeper is an optional extension of Controller. It also checks the Conditions in the options
// of each change.
type receiptKeeper interface {
	AwaitReceipt(context.Context, *conditional.Request) (etag string, earlier *jobmanager.DeployedView, _ error)
	KeepReceipt(context.Context, *conditional.Request, jobmanager.DeployedView) error
}

// changeQueue runs the conditional changes of each job one at a time. So the loser of a race gets 412
// or the winner's response, and not the 409 of a deployment in progress. Safety does not depend on
// it, because the job's master checks the conditions again.
type changeQueue struct {
	controller receiptKeeper // may be nil
	running    sync.Map      // by job ID, a channel that is closed when its change ends
}

// enter waits for a job's earlier changes. The caller must call leave.
func (q *changeQueue) enter(ctx context.Context, job string) (leave func(), _ error) {
	for own := make(chan struct{}); ; {
		other, busy := q.running.LoadOrStore(job, own)
		if !busy {
			return func() { q.running.Delete(job); close(own) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// run calls change in its turn, if the request's preconditions hold. If the request repeats an
// earlier one, it returns that response instead.
func (q *changeQueue) run(ctx context.Context, r *conditional.Request, change func() error) (earlier *jobmanager.DeployedView, _ error) {
	if q.controller == nil {
		return nil, unsupported("does not take conditional changes")
	}
	waiting, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	leave, err := q.enter(waiting, r.Job)
	if err != nil {
		return nil, err
	}
	defer leave()
	etag, earlier, err := q.controller.AwaitReceipt(waiting, r)
	if earlier != nil || err != nil {
		return earlier, err
	}
	if err := r.Check(etag); err != nil && etag != "" { // a missing job is a 404, except for its creation
		return nil, err
	}
	return nil, change()
}

// deployOnce is run for a deployment of a job. content identifies the request's body.
func (a *API) deployOnce(ctx context.Context, job string, dryRun bool, content []byte,
	deploy func(context.Context, *conditional.Request) (jobmanager.DeployedView, error)) (view jobmanager.DeployedView, _ error) {
	r := new(callerOf(ctx).conditions)
	r.Job, r.Digest = job, hashOf(r.Digest, string(content))
	if dryRun {
		r.Key = ""
	}
	earlier, err := a.changes.run(ctx, r, func() (err error) {
		if r.Key != "" { // the client will ask for the response again
			ctx = context.WithoutCancel(ctx)
		}
		if view, err = deploy(ctx, r); err != nil || r.Key == "" {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if err = a.changes.controller.KeepReceipt(ctx, r, view); err != nil && !view.Unchanged {
			a.cfg.Log.Warn("cannot store the response to a deployment; a repeated request gets a shorter one", "job", job, "err", err)
			return nil // its key was stored with the version
		}
		return err
	})
	if earlier != nil {
		callerOf(ctx).audit.Detail = fmt.Sprintf("repeats the request for version %d", earlier.Version)
		return *earlier, nil
	}
	return view, err
}

func hashOf(parts ...string) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// readConditions is middleware that reads the conditions of a change, and queues otherChanges.
func (a *API) readConditions(hc huma.Context, next func(huma.Context)) {
	id, c := hc.Operation().OperationID, callerOf(hc.Context())
	if !slices.Contains(deployments, id) && !slices.Contains(otherChanges, id) {
		next(hc)
		return
	}
	r, _ := humago.Unwrap(hc)
	match, matchOK := conditional.ParseTags(r.Header.Values("If-Match"))
	noneMatch, noneMatchOK := conditional.ParseTags(r.Header.Values("If-None-Match"))
	c.conditions = conditional.Request{Job: hc.Param("job"), IfMatch: match, IfNoneMatch: noneMatch}
	if a.guard.access != nil {
		c.conditions.By = c.Name
	}
	keys := r.Header.Values("Idempotency-Key")
	var err error
	switch {
	case !matchOK || !noneMatchOK:
		err = newProblem(http.StatusBadRequest, "precondition-invalid", "invalid If-Match or If-None-Match",
			`send * or a list of tags as the ETag header has them, with their double quotes; nothing was changed`)
	case slices.Contains(keys, ""):
		err = newProblem(http.StatusBadRequest, "bad-idempotency-key", "the Idempotency-Key is empty", "send a value that identifies this deployment")
	case slices.Contains(deployments, id):
		if keys != nil {
			c.conditions.Key, c.conditions.Digest = hashOf(keys...), hashOf(id, hc.Param("module"), r.URL.Query().Encode())
		}
		next(hc)
	case match == nil && noneMatch == nil:
		next(hc)
	default:
		_, err = a.changes.run(hc.Context(), &c.conditions, func() error {
			next(hc)
			return nil
		})
	}
	if err != nil {
		refuse(hc, err)
	}
}

// describeConditions adds the headers and the status of readConditions to an operation.
func describeConditions(_ *huma.OpenAPI, op *huma.Operation) {
	header := func(name, description string) {
		op.Parameters = append(op.Parameters, &huma.Param{Name: name, In: "header", Schema: &huma.Schema{Type: huma.TypeString}, Description: description})
	}
	if slices.Contains(deployments, op.OperationID) {
		header("Idempotency-Key", "Makes the request safe to send again. A job remembers the keys and responses of its last 50 such deployments.")
	} else if !slices.Contains(otherChanges, op.OperationID) {
		return
	}
	header("If-Match", "Change nothing unless the job has one of these ETags. * matches any job that exists.")
	header("If-None-Match", "Change nothing if the job has one of these ETags. With *, a deployment can only create the job.")
	op.Responses["412"] = &huma.Response{Description: http.StatusText(http.StatusPreconditionFailed), Content: op.Responses["500"].Content}
}

// setETag is a huma.Transformer that repeats the tag in a response as its header.
func setETag(hc huma.Context, _ string, response any) (any, error) {
	var etag string
	switch v := response.(type) {
	case jobmanager.JobView:
		etag = v.ETag
	case jobmanager.DeployedView:
		etag = v.ETag
	}
	if etag != "" {
		hc.SetHeader("ETag", etag)
		hc.SetHeader("Cache-Control", "no-store") // the tag covers the definition, not the job's status
	}
	return response, nil
}
