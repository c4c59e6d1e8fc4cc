// Package adapters selects the implementation behind each ingress, egress and state backend of a
// job, and checks the external systems that a deployment depends on.
package adapters

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/format"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/disk"
	"github.com/weir-run/weir/statestore/redis"
)

// Set creates and checks the ingresses, egresses and state backends of jobs.
type Set struct {
	Config config.Config
	Log    *slog.Logger
	// Broker is the cluster that the address "embedded" refers to. Its address may be empty.
	Broker functions.Cluster
	// Embedded is true if Broker is the embedded broker, whose commits recovery must read back.
	Embedded bool
	Redis    *redis.Store      // nil without --redis
	Space    *disk.Space       // shared by all jobs with the disk backend
	Memory   *membudget.Budget // may be nil
	// Secrets resolves the server's credentials, and JobSecrets those in a module.yaml.
	Secrets, JobSecrets kafkaio.Secrets

	kafka           sync.Map // see connector.Kafka.Shared
	registries      format.RegistryCache
	webhookWarnings webhookWarnings
}

func (a *Set) env() connector.Env {
	RegisterConnectors()
	return connector.Env{Log: a.Log, Secret: a.JobSecrets, AllowFile: a.allowFile, Kafka: connector.Kafka{
		Default: a.Broker, Embedded: a.Embedded, Secret: a.Secrets, Shared: &a.kafka,
		Library: a.Config.KafkaRecords == config.LibraryRecords, OwnTopics: a.Config.OwnTopics(), IgnoreLeaderEpochs: a.Config.IgnoreLeaderEpochs,
	}}
}

// Egress opens a job's connection to a destination.
func (a *Set) Egress(r *taskmanager.EgressRequest) (router.Egress, error) {
	return a.env().OpenEgress((*router.EgressRequest)(r))
}

// AwaitInput returns the function with which a JobManager watches the ingresses of sleeping jobs.
func (a *Set) AwaitInput() connector.Waker { return a.env().NewWaker() }

// Reserver returns what a JobManager uses to measure and release the reservations of ingresses.
func (a *Set) Reserver() router.Reserver { return a.env() }

// Login logs in to a destination with the credentials of its job.
func (a *Set) Login(ctx context.Context, c functions.Cluster) error { return a.env().Login(ctx, c) }

// Reach waits for a destination. If ctx ends first, it returns the last connection error.
func (a *Set) Reach(ctx context.Context, c functions.Cluster) error { return a.env().Reach(ctx, c) }

// Watch reports the availability of a destination until ctx ends.
func (a *Set) Watch(ctx context.Context, c functions.Cluster, report func(error)) {
	a.env().Watch(ctx, c, report)
}

// ClusterID returns the ID of the Kafka cluster that a job names.
func (a *Set) ClusterID(ctx context.Context, c functions.Cluster) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, connector.CheckTimeout)
	defer cancel()
	client, err := kafkaio.OpenJobClient(a.env(), c)
	if err != nil {
		return "", err
	}
	defer client.Close()
	return client.ClusterID(ctx)
}

// logsTimeout covers several requests, and a search by time in every partition.
const logsTimeout = 10 * time.Second

// Logs lists the partitions of a Kafka ingress. See kafkaio.ListLogs.
func (a *Set) Logs(ctx context.Context, in *functions.Ingress, at time.Time) ([]router.Log, error) {
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	return kafkaio.ListLogs(ctx, a.env(), in, at)
}

// Appends calls connector.Env.Appends.
func (a *Set) Appends(ctx context.Context, e *functions.Egress) bool { return a.env().Appends(ctx, e) }

// Rewind checks that an ingress can return to earlier positions. See connector.Connector.Rewind.
func (a *Set) Rewind(ctx context.Context, in *functions.Ingress, to []router.Position) (*functions.Ingress, error) {
	return a.env().Rewind(ctx, in, to)
}
