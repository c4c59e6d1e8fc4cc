package router

import (
	"log/slog"
	"time"

	"github.com/weir-run/weir/functions"
)

// IngressRequest asks for the part of an ingress that one task reads.
type IngressRequest struct {
	Job         string
	Spec        *functions.Ingress
	Schedule    *functions.Schedule // if set, the source is this schedule, and Spec routes its runs
	Task, Tasks int
	Positions   []Position // all checkpointed positions of the ingress; each task picks its own
	Started     bool       // the ingress has run before: partitions without a position start at 0
	Log         *slog.Logger

	// JobUID differs between all jobs, also across clusters and after a job is re-created. It is empty
	// if the ingress only watches for a sleeping job, and must then not change its source.
	JobUID string
}

// EgressRequest asks for a job's connection to one destination.
type EgressRequest struct {
	Job     string
	Cluster functions.Cluster // the destination; Cluster.Settings has the fields of a registered kind
	Tasks   int               // number of tasks that share the egress
	Log     *slog.Logger

	// Compatibility is the release whose rules the job runs under. See functions.Job.
	Compatibility string

	Egresses []functions.Egress // all of the job's
	Owner    string             // identifies the job and the destination; a recreated job has another
	Restored uint64             // the checkpoint from which the attempt starts
	// Owners has the Owner of each of Egresses, by ID.
	Owners map[string]string
	// Shared lists the IDs of the egresses that share transactions with this one, including its own.
	// See functions.ConnectorKind.Transaction.
	Shared []string
	// Savepoint identifies the savepoint that the job starts from, until its first checkpoint.
	// SavepointCookies has, by lane ID, the cookies of its lanes and of other lanes that no longer run,
	// to any destination. All of their outboxes were published.
	Savepoint        string
	SavepointCookies map[string][]byte
	// Refuse takes the refusals that Publish or Send has committed, before that reports success.
	// Recover must not call it.
	Refuse func([]Refusal)
	// DeadLetterTopic is the Topic of a Refused record that an operator has diverted.
	DeadLetterTopic string

	// The other fields apply to Kafka, where a job's egresses share the connection to a cluster.

	Topics          map[string]int    // every topic the job may write, with the partitions to create it with (0: it must exist)
	Compression     map[string]string // by topic
	TxnTimeout      time.Duration     // 0 is the adapter's default
	Prefix          string            // the job's Kafka prefix
	AnyTopic        bool              // the job may also write to topics that are not in Topics
	AnyCompression  string            // compression for those topics
	DeadLettersOnly bool              // the job has no exactly-once egress to this cluster

	// ClusterID is that of the job's lanes, or empty. Any other cluster causes ErrOtherCluster.
	ClusterID string
	// Moved identifies the job's last move to this cluster, or is 0. Markers that were written with
	// another value do not count, because a mirror can have a marker without its output.
	Moved uint64
}
