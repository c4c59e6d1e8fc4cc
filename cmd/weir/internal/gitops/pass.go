package gitops

import (
	"cmp"
	"context"
	"reflect"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/kubeapi"
)

// messageInterval limits how often a status is written only because the text of a stall or an
// outage has changed. Such a text can contain its duration.
const messageInterval = time.Minute

// pass is one reconciliation of one object. It writes the object's status and finalizers.
type pass struct {
	*Reconciler
	kind    kubeapi.Resource
	object  *resource  // as Kubernetes last returned it
	next    status     // the fields to write with the outcome
	written *time.Time // of the worker's last status
	tried   *time.Time // of the worker's last refusal for a missing dependency
	waiting bool       // the outcome is such a refusal
	begun   bool       // begin has succeeded, so Weir may have changed
}

func (r *Reconciler) get(ctx context.Context, kind kubeapi.Resource, namespace, name string, out any) error {
	if err := r.kube.Acquire(ctx, 1); err != nil {
		return err
	}
	defer r.kube.Release(1)
	return r.cfg.Kube.In(namespace).Get(ctx, kind, name, out)
}

// set writes a field of the object. It fails with a conflict if the object has changed.
func (p *pass) set(ctx context.Context, field string, value any) error {
	if err := p.kube.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.kube.Release(1)
	result := new(resource)
	if err := p.cfg.Kube.In(p.object.Metadata.Namespace).Set(ctx, p.kind, p.object.Metadata, field, value, result); err != nil {
		return err
	}
	p.object = result
	return nil
}

// begin must precede each change of Weir. Its write proves that the object is current, so a watch
// that lags cannot apply an old spec.
func (p *pass) begin(ctx context.Context, what string) error {
	result := progressing.because("%s", what)
	if last := p.object.reported(); last.reason == retrying || last.reason == refused && !p.next.WaitingSince.IsZero() {
		result = last
	}
	next := p.next.with(result, p.object.Metadata.Generation)
	if err := p.set(ctx, "/status", next); err != nil {
		return err
	}
	p.next, p.begun = next, true
	return nil
}

// finish writes the outcome of a pass, or its failure, unless the status already says so. If quiet is
// set, a failure to observe a settled object is not written. It returns the first error.
func (p *pass) finish(ctx context.Context, result outcome, failure error, quiet bool) error {
	last, o := p.object.reported(), p.object
	if failure != nil {
		if kubeapi.IsConflict(failure) || quiet && last.reason != "" && !last.reason.pending() {
			return failure
		}
		result, p.waiting = retrying.because("%v", failure), false
	} else if !p.waiting {
		p.next.WaitingSince = time.Time{}
	}
	otherCause := p.waiting || strings.HasPrefix(last.message, errUnapplied.Error())
	if !otherCause && result.reason == last.reason && (last.reason == stalled || last.reason == retrying) && time.Since(*p.written) < messageInterval {
		result = last
	}
	next := p.next.with(result, o.Metadata.Generation)
	if result.reason == "" || reflect.DeepEqual(next, o.Status) {
		return failure
	}
	*p.written = time.Now()
	err := p.set(ctx, "/status", next)
	if kubeapi.IsConflict(err) && p.begun { // only this pass knows of its refusal, or of the job that it has created
		p.object = new(resource)
		err = p.get(ctx, p.kind, o.Metadata.Namespace, o.Metadata.Name, p.object)
		if err == nil && p.object.Metadata.UID == o.Metadata.UID {
			err = p.set(ctx, "/status", next)
		}
	}
	if err == nil {
		p.announce(ctx, last, result)
	}
	return cmp.Or(failure, err)
}
