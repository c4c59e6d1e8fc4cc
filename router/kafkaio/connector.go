package kafkaio

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
)

// Connector reads and writes Kafka topics.
var Connector = &connector.Connector{
	Kinds:       []*functions.ConnectorKind{functions.KafkaIngressKind, functions.KafkaEgressKind},
	OpenIngress: openJobIngress, OpenEgress: openJobEgress, CheckJob: checkJob, NewWaker: newWaker,
	Probe: probeCluster, Watch: watchCluster, Reach: reachCluster, Rewind: checkRewind,
}

// reachAgain is the pause between attempts to reach an unavailable broker.
const reachAgain = 200 * time.Millisecond

// resolveCluster resolves the address "embedded" to the default cluster, whose TLS and SASL settings apply
// unless the job has its own. It also reports whether the result is the embedded broker.
func resolveCluster(env connector.Env, c functions.Cluster) (functions.Cluster, bool, error) {
	if c.Address != functions.EmbeddedCluster {
		return c, env.Kafka.Embedded && reaches(c.Address, env.Kafka.Default.Address), nil
	}
	if env.Kafka.Default.Address == "" {
		return c, false, &router.Problem{Type: "no-broker", Title: "no Kafka cluster is configured", Status: http.StatusConflict,
			Detail: "the job uses the server's default Kafka cluster, but there is none: set spec.address in module.yaml, or start weir server with --kafka"}
	}
	c.Address = env.Kafka.Default.Address
	if c.TLS == nil {
		c.TLS = env.Kafka.Default.TLS
	}
	if c.SASL == nil {
		c.SASL = env.Kafka.Default.SASL
	}
	return c, env.Kafka.Embedded, nil
}

// reaches reports whether one of the addresses is the loopback address of the embedded broker.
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

// openJobIngress opens a Kafka ingress.
func openJobIngress(env connector.Env, r *router.IngressRequest) (router.Ingress, error) {
	spec := *r.Spec
	var err error
	if spec.Cluster, _, err = resolveCluster(env, spec.Cluster); err != nil {
		return nil, err
	}
	in, err := OpenIngress(IngressConfig{
		Ingress: spec, Task: r.Task, Tasks: r.Tasks, Positions: r.Positions, Started: r.Started,
		Except: env.Kafka.OwnTopics, Secrets: clusterSecrets(env, spec.Cluster), Log: r.Log,
		Library: env.Kafka.Library, ignoreEpochs: env.Kafka.IgnoreLeaderEpochs, job: r.Job,
	})
	if err != nil {
		return nil, err
	}
	if !env.Kafka.Library && spec.Bounded == nil {
		cluster := r.Spec.Cluster
		in.acquireWatcher = func() (*OffsetWatcher, func(), error) { return watchersOf(env).acquire(cluster) }
	}
	return in, nil
}

// openJobEgress opens a Kafka egress.
func openJobEgress(env connector.Env, r *router.EgressRequest) (router.Egress, error) {
	cluster, embedded, err := resolveCluster(env, r.Cluster)
	if err != nil {
		return nil, err
	}
	options := EgressConfig{
		Cluster: cluster, TxnTimeout: r.TxnTimeout, Embedded: embedded, Secrets: clusterSecrets(env, cluster), Log: r.Log,
		Library: env.Kafka.Library, Shared: r.Tasks > 1,
		Prefix: r.Prefix, AnyTopic: r.AnyTopic, AnyCompression: r.AnyCompression, DeadLettersOnly: r.DeadLettersOnly, Except: env.Kafka.OwnTopics,
		clusterID: r.ClusterID, moved: r.Moved,
	}
	for topic, create := range r.Topics {
		options.Topics = append(options.Topics, EgressTopic{Name: topic, Create: create, Compression: r.Compression[topic]})
	}
	slices.SortFunc(options.Topics, func(x, y EgressTopic) int { return strings.Compare(x.Name, y.Name) })
	return OpenEgress(options)
}

// clusterSecrets returns the resolver for a cluster that resolveCluster has returned. TLS and SASL may
// each come from the server or from the job. A reference is unrestricted only if the server's
// settings contain it and the job's do not.
func clusterSecrets(env connector.Env, c functions.Cluster) Secrets {
	return func(ref string) (string, error) {
		inTLS, inSASL := slices.Contains(c.TLS.References(), ref), slices.Contains(c.SASL.References(), ref)
		fromJob := inTLS && c.TLS != env.Kafka.Default.TLS || inSASL && c.SASL != env.Kafka.Default.SASL
		if (inTLS || inSASL) && !fromJob {
			return env.Kafka.Secret(ref)
		}
		return env.Secret(ref)
	}
}

// OpenJobClient returns a Client for a cluster that a job names.
func OpenJobClient(env connector.Env, c functions.Cluster) (*Client, error) {
	c, _, err := resolveCluster(env, c)
	if err != nil {
		return nil, err
	}
	return OpenClient(c, clusterSecrets(env, c), env.Log)
}

// watchCluster reports the availability of a cluster until ctx ends. It skips the embedded broker.
func watchCluster(ctx context.Context, env connector.Env, c functions.Cluster, report func(error)) {
	c, embedded, err := resolveCluster(env, c)
	if err == nil && !embedded {
		_ = Watch(ctx, WatchConfig{Cluster: c, Secrets: clusterSecrets(env, c)}, report)
	}
}

// probeCluster checks once whether a cluster is available.
func probeCluster(ctx context.Context, env connector.Env, c functions.Cluster) error {
	c, _, err := resolveCluster(env, c)
	if err != nil {
		return err
	}
	return Look(ctx, WatchConfig{Cluster: c, Secrets: clusterSecrets(env, c)})
}

// reachCluster waits for a cluster. If ctx ends first, it returns the last connection error.
func reachCluster(ctx context.Context, env connector.Env, c functions.Cluster) error {
	client, err := OpenJobClient(env, c)
	if err != nil {
		return err
	}
	defer client.Close()
	again := time.NewTicker(reachAgain)
	defer again.Stop()
	var reason error
	for {
		err := client.Reach(ctx)
		if err == nil {
			return nil
		}
		if reason == nil || ctx.Err() == nil {
			reason = err
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return reason
		}
	}
}
