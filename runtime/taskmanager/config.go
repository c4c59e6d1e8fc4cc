package taskmanager

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Config configures a Manager. Storage, State, Ingress, Egress, Modules and Log are required.
type Config struct {
	Slots   int // number of tasks that may run here; 0 means DefaultSlots
	Storage checkpoint.Storage
	State   func(context.Context, *StateRequest) (statestore.Backend, error)
	Ingress func(*IngressRequest) (router.Ingress, error)
	Egress  func(*EgressRequest) (router.Egress, error)
	Modules func(context.Context, *functions.Module) (Module, error)
	// CheckStorage returns checkpoint.ErrNotShared if Storage is no longer the JobManager's. If it is
	// nil, Storage is assumed to be shared, and attempts do not check it either.
	CheckStorage func(context.Context) error
	// CheckDisk, if set, returns an error if the local disk cannot take more data, and a warning if
	// it soon will not. CheckRedis, if set, returns an error if the Redis backend is unavailable.
	CheckDisk  func(context.Context) (warning string, err error)
	CheckRedis func(context.Context) error
	// Disk turns on the budget for the local disk.
	Disk LocalDisk
	// Precompile, if set, compiles a module that may be needed later. It must not delay Modules.
	Precompile func(context.Context, *functions.Module) error
	// LowMemory, if set, reports whether standbys must give up their memory.
	LowMemory func() bool
	// Memory is the budget of the process. If it is nil, memory has no limit.
	Memory *membudget.Budget
	// Secrets resolves the references in a job's secret settings.
	Secrets func(reference string) (string, error)
	// CallService sends functions' calls to HTTP services. If it is nil, they fail.
	CallService router.CallService
	// Encoder loads the schemas of an egress. It is required for egresses that have a format.
	Encoder func(context.Context, *functions.Job, *functions.Egress) (router.Encoder, error)
	// Endpoint opens a connection pool for one task. It is required for jobs with remote functions.
	Endpoint func(namespace string, e *functions.Endpoint) (EndpointClient, error)
	// Reach waits until a destination responds. If ctx ends first, it returns the cause. If Reach
	// is nil, every destination counts as reachable.
	Reach func(ctx context.Context, cluster functions.Cluster) error
	// Watch probes a destination until ctx ends and passes each result to tell: nil if it
	// responded, otherwise the cause. It must succeed every 2 s or so while the destination works.
	// It may return early if there is nothing to watch.
	Watch func(ctx context.Context, cluster functions.Cluster, tell func(error))
	// Login, if set, logs in to a destination with a job's credentials. It is called only while that
	// job's egress is failing on some TaskManager.
	Login func(ctx context.Context, cluster functions.Cluster) error
	Log   *slog.Logger
	// QuietFailures keeps failed messages out of Log. They still go to their job's log.
	QuietFailures bool
	// Link overrides the inbox in which task from puts its frames for task to. inbox is the
	// receiver's own, or nil if it runs elsewhere.
	//
	// Deprecated: This field exists only for Weir's own simulation. Leave it unset.
	Link    func(attempt wire.Attempt, from, to int, inbox *wire.Inbox[[]byte]) *wire.Inbox[[]byte]
	Meter   metric.Meter       // receives Metrics; nil disables them
	Tracing *telemetry.Tracing // nil disables tracing
	Spill   SpillConfig        // limits for queued messages
	Rested  func()             // called when all tasks have released their instances; may block
	// LittleBytes is the output size up to which an epoch uses one lane for all tasks. Zero selects
	// the default, and a negative value disables sharing.
	//
	// Deprecated: This field exists only for Weir's own simulation. Leave it unset.
	LittleBytes int
	// TurnRecords is the number of a large poll's records that run in one turn. Zero selects the default.
	//
	// Deprecated: This field exists only for Weir's own simulation. Leave it unset.
	TurnRecords int
	// Hung must end the process at once. It is called if an attempt cannot end because its storage
	// does not respond. If Hung is nil, the problem is only logged.
	Hung func()
	// Host connects this process to the others, and is nil if all tasks run here. With a Host,
	// calls for jobs without a local task are forwarded to the JobManager.
	Host    *wire.Host
	Address string              // where other processes reach Host
	Labels  functions.Labels    // for jobs' placement constraints
	Offers  functions.Resources // capacity for jobs that declare their tasks' needs
	// Resources is the endpoint of a ResourceManager that runs in its own process. By default it
	// runs with the JobManager.
	Resources string
	// DrainTimeout limits HandOver and Drain together. Zero means 25 s.
	DrainTimeout time.Duration
}

const (
	// shareBytes is the default of publisher.Config.ShareBytes.
	shareBytes = 512 << 10
	// splitFactor times that size is snapshot.Writer.SplitBytes.
	splitFactor = 4
)

// SpillConfig limits the queued messages that a task keeps in memory and in checkpoint storage.
type SpillConfig struct {
	Memory int   // bytes for the task's queue, and again for its output to other tasks; 0 means 32 MiB
	Disk   int64 // spilled bytes per task at which the job fails; 0 means 16 GiB
}

// StateRequest asks for an empty state backend for one task, whatever earlier attempts have left.
type StateRequest struct {
	Backend  string               // as named by the job
	Job      string               // the job's UID
	Attempt  uint64               // increases with each attempt; 0 for state that is only preloaded
	Token    string               // random for each attempt with Redis state; empty under an older JobManager
	From, To functions.KeyGroup   // half-open range
	Groups   int                  // key groups of the job
	States   []functions.StateKey // by ID; later versions may add more
	Undo     bool                 // changes may have to be rolled back; see statestore.Sealed
	Standby  bool                 // the job has standbys, so Undo is worth a higher cost
	Reserved int64                // bytes of memory reserved for the task, or 0
	// Go starts background work for the backend. Its context ends with the attempt, and an error
	// ends the attempt. Go is nil if Attempt is 0.
	Go  func(run func(context.Context) error)
	Log *slog.Logger
}

// stateRequest returns the request for a task's state, without an attempt.
func (c *Config) stateRequest(uid string, v *wire.Version, task int, log *slog.Logger) *StateRequest {
	from, to := functions.Range(task, v.Job.KeyGroups, v.Job.Parallelism)
	return &StateRequest{
		Backend: backendOf(v), Job: uid, Groups: v.Job.KeyGroups, From: functions.KeyGroup(from), To: functions.KeyGroup(to),
		States: v.Dictionary.States, Undo: c.Host != nil, Standby: v.Job.Standby > 0, Reserved: min(v.Job.Placement.PerTask.Memory, c.Offers.Memory), Log: log,
	}
}

// openState opens an empty backend and timer index for a task.
func (c *Config) openState(ctx context.Context, task int, r *StateRequest) (*restore.State, error) {
	backend, err := c.State(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("open state of task %d: %w", task, err)
	}
	return &restore.State{Task: task, Backend: backend, Timers: timers.New(int(r.From), int(r.To), backend)}, nil
}

// IngressRequest asks for the part of an ingress that one task reads.
type IngressRequest router.IngressRequest

// EgressRequest asks for a job's connection to one destination.
type EgressRequest router.EgressRequest

// egressRequest describes everything that a job writes to one of its clusters.
func egressRequest(p *plan.Plan, cluster int) *EgressRequest {
	c := p.Clusters[cluster]
	r := &EgressRequest{
		Job: p.Job.Name, Cluster: c.Spec, Topics: p.Topics(cluster), Compression: map[string]string{},
		Prefix: p.Job.KafkaPrefix, DeadLettersOnly: true, DeadLetterTopic: p.DefaultDeadLetter(),
		Egresses: p.Job.Egresses, Owner: p.UID + "-" + c.Key, Owners: map[string]string{}, Compatibility: p.Job.Compatibility,
	}
	for i := range p.Job.Egresses {
		e := &p.Job.Egresses[i]
		key := wire.ClusterKey(e.Cluster)
		r.Owners[e.ID] = p.UID + "-" + key
		if p.Egresses[e.ID].Cluster == cluster {
			r.Shared = append(r.Shared, e.ID)
		}
		if key != c.Key {
			continue
		}
		r.TxnTimeout = max(r.TxnTimeout, e.TxnTimeout)
		r.DeadLettersOnly = r.DeadLettersOnly && (e.Delivery == functions.AtLeastOnce || e.Delivery == functions.AtMostOnce && e.Cluster.Settings == nil)
		if e.AnyTopic {
			r.AnyTopic, r.AnyCompression = true, e.Compression
		}
		for _, topic := range e.Topics {
			r.Compression[topic] = e.Compression
		}
	}
	return r
}

// LocalDisk describes the disk that holds the state of the disk backend. As it fills up, the largest
// job stops growing first.
type LocalDisk struct {
	Free        func() (bytes int64, err error) // if it is nil, there is no budget
	Checkpoints bool                            // Config.Storage is on that disk too
	Short       func()                          // optional; asks for caches to be evicted, because a job may stop soon; must not block
	Modules     func() map[string]int64         // optional; the bytes of modules on that disk, by namespace
	Forget      func(job string)                // optional; frees the local state of a deleted job, by UID
}
