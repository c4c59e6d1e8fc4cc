package jobmanager

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// policy decides which brokers, hosts, files and secrets a job may use. It can change at any time,
// so it is checked before each new use of a job's resources. A nil policy allows everything.
type policy func(next, current *functions.Job) error

// admit returns an error if the policy refuses next. current is nil unless next replaces it.
func (p policy) admit(next *functions.Job, current *registry.Record) error {
	switch {
	case p == nil:
		return nil
	case current == nil:
		return p(next, nil)
	}
	return p(next, &current.Version(current.Current).Job)
}

// admitted returns a job with its parallelism and Kafka prefix, if the policy allows it. Scaling
// is exempt because it uses no new resource.
func (d *deployer) admitted(job *functions.Job, current *registry.Record, scaling bool) (*functions.Job, error) {
	job, err := withKafkaPrefix(sized(job, current, scaling), current, d.kafkaPrefix)
	if err != nil || scaling {
		return job, err
	}
	if !job.StoreDeadLetters && d.storesLetters(job, current) {
		job = new(*job)
		job.StoreDeadLetters = true
	}
	return job, d.policy.admit(job, current)
}

// storesLetters reports whether a job that needs Kafka only for its default dead-letter topic runs
// without it. A job stays with its choice, so that its letters remain listed.
func (d *deployer) storesLetters(job *functions.Job, current *registry.Record) bool {
	if !job.KafkaOptional() {
		return false
	}
	if current != nil {
		if running := &current.Version(current.Current).Job; running.KafkaOptional() {
			return running.StoreDeadLetters
		}
	}
	return d.noBroker || d.policy.admit(job, current) != nil
}

// admittedClusterID reads a cluster's ID if the namespace may use the cluster. The cluster of an
// earlier version or a savepoint may no longer be allowed, and connecting sends its credentials.
func (d *deployer) admittedClusterID(ctx context.Context, namespace string, cluster functions.Cluster) (string, error) {
	if err := d.policy.admit(&functions.Job{Namespace: namespace, Ingresses: []functions.Ingress{{Cluster: cluster}}}, nil); err != nil {
		return "", err
	}
	return d.clusterID(ctx, cluster)
}

// admitStart checks the policy if the next attempt starts a job that has been sleeping, or waiting
// for upstream jobs. The recovery of a running job is exempt: a policy does not stop such a job, and
// it may have committed output to publish.
func (p policy) admitStart(r *registry.Record, last *checkpoint.Manifest) error {
	job := &r.Version(r.Current).Job
	waking := r.Sleep != nil && r.Sleep.Attempt == last.Attempt
	if waking || last.Attempt == 0 && len(job.After) > 0 {
		return p.admit(job, r)
	}
	return nil
}
