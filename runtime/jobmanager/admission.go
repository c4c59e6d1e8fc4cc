package jobmanager

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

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
	return job, d.policy.Admit(job, current)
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
	return d.noBroker || d.policy.Admit(job, current) != nil
}

// admittedClusterID reads a cluster's ID if the namespace may use the cluster. The cluster of an
// earlier version or a savepoint may no longer be allowed, and connecting sends its credentials.
func (d *deployer) admittedClusterID(ctx context.Context, namespace string, cluster functions.Cluster) (string, error) {
	if err := d.policy.Admit(&functions.Job{Namespace: namespace, Ingresses: []functions.Ingress{{Cluster: cluster}}}, nil); err != nil {
		return "", err
	}
	return d.clusterID(ctx, cluster)
}
