package jobmanager

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/qualified"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// DownstreamOf returns the jobs whose After list contains name.
func (d *directory) DownstreamOf(name string) (jobs []*master.Handle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range d.byName {
		if slices.Contains(h.Spec().After, qualified.Name(name)) {
			jobs = append(jobs, h)
		}
	}
	return jobs
}

// InNamespace returns the job with a name, or nil if the namespace has none.
func (d *directory) InNamespace(namespace, name string) *master.Handle {
	for _, id := range []string{qualified.Join(name, namespace), name} {
		if h := d.Get(id); h != nil && h.Spec().Namespace == namespace {
			return h
		}
	}
	return nil
}

// checkUpstream refuses a job that would wait forever. It skips the names that the current version
// already has, because a finished upstream job may have been deleted since.
func (d *directory) checkUpstream(job *functions.Job, current *registry.Record) error {
	for _, name := range job.After {
		if current != nil && slices.Contains(current.Version(current.Current).Job.After, name) {
			continue
		}
		var problem string
		switch h := d.InNamespace(job.Namespace, name); {
		case h == nil:
			problem = "does not exist in namespace " + job.Namespace + "; deploy it first"
		case !h.Spec().Bounded():
			problem = "never finishes; it needs bounded ingresses only, and no schedule"
		case d.waitsFor(h, qualified.Name(job.Name), map[*master.Handle]bool{}):
			problem = "itself waits for " + job.Name + "; remove one of the dependencies"
		default:
			continue
		}
		return status.Error(status.Invalid, "bad-upstream", "invalid job in after", fmt.Sprintf("job %s waits for job %s, which %s", job.Name, name, problem))
	}
	return nil
}

// waitsFor reports whether h depends on the job named target, directly or indirectly.
func (d *directory) waitsFor(h *master.Handle, target string, seen map[*master.Handle]bool) bool {
	if h == nil || seen[h] {
		return false
	}
	seen[h] = true
	job := h.Spec()
	return slices.ContainsFunc(job.After, func(name string) bool {
		return name == target || d.waitsFor(d.InNamespace(job.Namespace, name), target, seen)
	})
}
