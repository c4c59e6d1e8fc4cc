// Package adapters selects the implementation behind each ingress, egress and state backend of a
// job, and checks the external systems that a deployment depends on.
package adapters

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/server/config"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/cronio"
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
	Redis    *redis.Store // nil without --redis
	Space    *disk.Space  // shared by all jobs with the disk backend
	// Secrets resolves the server's credentials, and JobSecrets those in a module.yaml.
	Secrets, JobSecrets kafkaio.Secrets

	registries format.RegistryCache
}

// cluster resolves the address "embedded" to the default cluster, whose TLS and SASL settings apply
// unless the job has its own. It also reports whether the result is the embedded broker.
func (a *Set) cluster(c functions.Cluster) (functions.Cluster, bool, error) {
	if c.Address != functions.EmbeddedCluster {
		return c, a.Embedded && reaches(c.Address, a.Broker.Address), nil
	}
	if a.Broker.Address == "" {
		return c, false, &router.Problem{Type: "no-broker", Title: "no Kafka cluster is configured", Status: http.StatusConflict,
			Detail: "the job uses the server's default Kafka cluster, but there is none: set spec.address in module.yaml, or start weir server with --kafka"}
	}
	c.Address = a.Broker.Address
	if c.TLS == nil {
		c.TLS = a.Broker.TLS
	}
	if c.SASL == nil {
		c.SASL = a.Broker.SASL
	}
	return c, a.Embedded, nil
}

// reaches says whether one of some addresses is that of the embedded broker, which listens on a loopback address.
func reaches(addresses, embedded string) bool {
	_, port, err := net.SplitHostPort(embedded)
	if err != nil {
		panic(fmt.Sprintf("weir: address of the embedded broker %q: %v", embedded, err))
	}
	for address := range strings.SplitSeq(addresses, ",") {
		address = strings.TrimSpace(address)
		if address == embedded || strings.EqualFold(address, net.JoinHostPort("localhost", port)) {
			return true
		}
	}
	return false
}

// kafkaOrSchedule opens a schedule or a Kafka ingress.
func (a *Set) kafkaOrSchedule(r *taskmanager.IngressRequest) (router.Ingress, error) {
	if r.Schedule != nil {
		return cronio.OpenIngress(cronio.Config{Job: r.Job, Schedule: *r.Schedule, Positions: r.Positions, Log: r.Log})
	}
	spec := *r.Spec
	var err error
	if spec.Cluster, _, err = a.cluster(spec.Cluster); err != nil {
		return nil, err
	}
	return kafkaio.OpenIngress(kafkaio.IngressConfig{
		Ingress: spec, Task: r.Task, Tasks: r.Tasks, Positions: r.Positions, Started: r.Started, Except: a.Config.OwnTopics(), Secrets: a.secrets(spec.Cluster), Log: r.Log,
		Library: a.Config.KafkaRecords == config.LibraryRecords,
	})
}

// Egress opens a Kafka egress.
func (a *Set) Egress(r *taskmanager.EgressRequest) (router.Egress, error) {
	cluster, embedded, err := a.cluster(r.Cluster)
	if err != nil {
		return nil, err
	}
	options := kafkaio.EgressConfig{
		Cluster: cluster, TxnTimeout: r.TxnTimeout, Embedded: embedded, Secrets: a.secrets(cluster), Log: r.Log,
		Library: a.Config.KafkaRecords == config.LibraryRecords, Shared: r.Tasks > 1,
		Prefix: r.Prefix, AnyTopic: r.AnyTopic, AnyCompression: r.AnyCompression, DeadLettersOnly: r.DeadLettersOnly, Except: a.Config.OwnTopics(),
	}
	for topic, create := range r.Topics {
		options.Topics = append(options.Topics, kafkaio.EgressTopic{Name: topic, Create: create, Compression: r.Compression[topic]})
	}
	slices.SortFunc(options.Topics, func(x, y kafkaio.EgressTopic) int { return strings.Compare(x.Name, y.Name) })
	return kafkaio.OpenEgress(options)
}
