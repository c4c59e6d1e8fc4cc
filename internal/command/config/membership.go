package config

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"go.opentelemetry.io/otel/attribute"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/usererr"
	roles "github.com/weir-run/weir/runtime"
)

// Membership describes a process's place in a cluster. The zero value is a single server.
type Membership struct {
	Role            string // RoleJobManager, RoleResourceManager or RoleTaskManager
	ID              string // of the cluster
	Name            string // of the process
	RPC             string // where it listens for the others
	rpcAddress      string // where they reach that; empty is where it listens
	jobManager      []string
	ResourceManager string // address of a ResourceManager in a process of its own; empty: JobManagers bring theirs
	HA              string // of a JobManager: how one of several is chosen to lead; empty: it is the only one
	Etcd            Etcd
	Kubernetes      Kubernetes
	Token           string // as it is written: a reference
	ManagerCertName string
	ca              string
	cert            string
	key             string
	Labels          functions.Labels    // of a TaskManager; of a JobManager: those of each that it has started
	Offers          functions.Resources // likewise; 0 where the settings say nothing
	Fleet           Fleet               // of a JobManager
	DrainTimeout    time.Duration       // of a TaskManager
}

// Roles, as commands, log lines and metrics name them.
const (
	RoleJobManager      = "jobmanager"
	RoleResourceManager = "resourcemanager"
	RoleTaskManager     = "taskmanager"
)

// What marks lines of a log, and metrics, of a cluster.
const (
	KeyRole    = "role"
	KeyProcess = "process" // the name of a TaskManager
)

const (
	keyCluster         = "cluster"
	keyName            = "name"
	KeyRPC             = "rpc"
	keyRPCAddress      = "rpc-address"
	keyJobManager      = "jobmanager"
	KeyHA              = "high-availability"
	keyResourceManager = "resourcemanager"
	KeyJoinToken       = "join-token"
	keyLabels          = "labels"
	keyDrainTimeout    = "drain-timeout"
	keyClusterCA       = "cluster-ca"
	keyClusterCert     = "cluster-cert"
	keyManagerCertName = "jobmanager-cert-name"
	keyClusterKey      = "cluster-key"
)

// Who chooses the leader: Kafka, the lock of the file whose path follows, or the etcd whose members follow.
const (
	HAKafka = "kafka"
	haFile  = "file:"
	haEtcd  = "etcd://"
)

const (
	defaultCluster = "weir"
	// defaultRPC has the port of Flink's JobManager.
	defaultRPC       = "127.0.0.1:6123"
	defaultResources = "127.0.0.1:6124"
)

// memberFlags declares the flags of Membership.
func memberFlags(role string) *pflag.FlagSet {
	flags := pflag.NewFlagSet("cluster", pflag.ContinueOnError)
	flags.String(keyCluster, defaultCluster, "cluster ID; processes with another ID cannot join")
	flags.String(keyRPCAddress, "", "RPC address to advertise, if it differs from --rpc")
	flags.String(KeyJoinToken, "", "shared cluster secret, as ${env:NAME} or ${file:PATH}; optional with --cluster-cert")
	flags.String(keyClusterCA, "", "PEM file of the CA that signs the certificates of all cluster processes")
	flags.String(keyClusterCert, "", "PEM file of this process's certificate")
	flags.String(keyClusterKey, "", "PEM file of the certificate's unencrypted private key")
	flags.String(keyManagerCertName, "", "DNS name that a peer's certificate must have to act as a JobManager or ResourceManager")
	addResourceFlags(flags, role)
	if role == RoleResourceManager {
		flags.String(KeyRPC, defaultResources, "listen address for other cluster processes")
		flags.String(keyLabels, "", "labels of the TaskManagers that the driver starts, such as zone=a,disk=ssd")
		flags.AddFlagSet(fleetFlags())
		return flags
	}
	flags.String(keyResourceManager, "", "address of a standalone ResourceManager (default: it runs in the JobManager)")
	if role == RoleJobManager {
		flags.String(KeyRPC, defaultRPC, "listen address for other cluster processes")
		flags.String(KeyHA, "", "leader election: kafka, kubernetes, file:PATH or etcd://host:port,host:port (default: none)")
		flags.Bool(keyGitOps, false, "reconcile the Kubernetes resources WeirJob and WeirNamespace")
		flags.String(keyDefaultPolicy, "", "with --gitops: the policy of the namespace *, as JSON, which is set before any resource is applied")
		addEtcdFlags(flags)
		flags.String(keyLabels, "", "labels of the TaskManagers that the driver starts, such as zone=a,disk=ssd")
		flags.AddFlagSet(fleetFlags())
		return flags
	}
	flags.String(KeyRPC, "127.0.0.1:0", "listen address for other cluster processes")
	flags.String(keyJobManager, defaultRPC, "comma-separated RPC addresses of all JobManagers")
	flags.String(keyLabels, "", "labels for task placement, such as zone=a,disk=ssd")
	flags.String(keyName, "", "unique name that stays the same across restarts (default: the host name)")
	flags.Duration(keyDrainTimeout, 25*time.Second, "time to move tasks after SIGTERM; keep it below the platform's grace period")
	return flags
}

// memberOf reads settings and finds what is wrong with them.
func memberOf(role string, value func(key string) string) (Membership, error) {
	m := Membership{
		Role: role, ID: value(keyCluster), Name: role, RPC: value(KeyRPC), rpcAddress: value(keyRPCAddress), Token: value(KeyJoinToken),
		ca: value(keyClusterCA), cert: value(keyClusterCert), key: value(keyClusterKey), HA: value(KeyHA), ResourceManager: value(keyResourceManager),
		ManagerCertName: value(keyManagerCertName),
	}
	var err error
	if m.Labels, err = functions.ParseLabels(value(keyLabels)); err != nil {
		return m, usererr.New(fmt.Sprintf("configuration: %s is %q: %v", keyLabels, value(keyLabels), err), "use comma-separated name=value pairs, such as zone=a,disk=ssd")
	}
	if m.Offers, err = resourcesOf(value); err != nil {
		return m, err
	}
	if role == RoleTaskManager {
		m.Name = value(keyName)
		if m.Name == "" {
			host, err := os.Hostname()
			if err != nil {
				return m, usererr.New("configuration: cannot determine the host name", "name the TaskManager with --"+keyName)
			}
			m.Name = host
		}
		if m.DrainTimeout, err = time.ParseDuration(value(keyDrainTimeout)); err != nil || m.DrainTimeout <= 0 {
			return m, usererr.New(fmt.Sprintf("configuration: %s is %q; want a positive duration, such as 40s", keyDrainTimeout, value(keyDrainTimeout)))
		}
		for address := range strings.SplitSeq(value(keyJobManager), ",") {
			m.jobManager = append(m.jobManager, strings.TrimSpace(address))
		}
	}
	if role == RoleJobManager {
		m.Etcd = etcdAccessOf(value)
	}
	if role != RoleTaskManager {
		if m.Fleet, err = fleetOf(value, m.HA != "" || role == RoleResourceManager); err != nil {
			return m, err
		}
		m.Fleet.standalone = role == RoleResourceManager
		m.Kubernetes = Kubernetes{PodTemplate: value(keyPodTemplate), ServiceAccountDir: value(keyServiceAccount)}
	}
	if role == RoleJobManager {
		if m.Kubernetes.GitOps, err = strconv.ParseBool(value(keyGitOps)); err != nil {
			return m, usererr.New(fmt.Sprintf("configuration: %s is %q; want true or false", keyGitOps, value(keyGitOps)))
		}
		if err := m.Kubernetes.setDefaultPolicy(value(keyDefaultPolicy)); err != nil {
			return m, err
		}
	}
	return m, m.check(value(KeyCheckpoints))
}

// Seeds returns the addresses that the process connects to at startup.
func (m *Membership) Seeds() []string {
	if m.ResourceManager == "" {
		return m.jobManager
	}
	return append([]string{m.ResourceManager}, m.jobManager...)
}

// ResourceEndpoint is the endpoint of a ResourceManager in a process of its own, and empty without one.
func (m *Membership) ResourceEndpoint() string {
	if m.ResourceManager == "" {
		return ""
	}
	return roles.ResourceManager
}

func (m *Membership) check(checkpoints string) error {
	tls := []string{m.ca, m.cert, m.key}
	secure := !slices.Contains(tls, "")
	switch {
	case m.ID == "":
		return usererr.New("configuration: " + keyCluster + " is empty")
	case m.HA != "" && !m.haKnown():
		return usererr.New(fmt.Sprintf("configuration: %s is %q", KeyHA, m.HA), "use kafka, kubernetes, etcd://host:port,host:port, or file:PATH with a file that all JobManagers can lock")
	case m.Role == RoleTaskManager && (strings.HasPrefix(m.Name, RoleJobManager) || strings.HasPrefix(m.Name, RoleResourceManager)):
		return usererr.New(fmt.Sprintf("configuration: %s is %q, which is reserved for another role", keyName, m.Name))
	case m.ResourceManager != "" && m.Fleet.Driver != "":
		return usererr.New("configuration: "+keyDriver+" and "+keyResourceManager+" cannot both be set", "set --"+keyDriver+" on the ResourceManager, which starts the TaskManagers")
	case checkpoints == "" && (m.Role != RoleResourceManager || m.Fleet.Driver == DriverProcess):
		return usererr.New("configuration: "+KeyCheckpoints+" is missing", "set it to storage that all processes share: a mounted directory, s3://bucket/prefix or kafka://topic")
	case !secure && slices.ContainsFunc(tls, func(file string) bool { return file != "" }):
		return usererr.New("configuration: one of "+keyClusterCA+", "+keyClusterCert+" and "+keyClusterKey+" is missing", "set all three, or use "+KeyJoinToken+" instead")
	case !secure && m.ManagerCertName != "":
		return usererr.New("configuration: "+keyManagerCertName+" requires certificates", "set "+keyClusterCA+", "+keyClusterCert+" and "+keyClusterKey)
	case !secure && m.Token == "":
		return usererr.New("configuration: "+KeyJoinToken+" is missing", "write ${env:NAME} or ${file:PATH}, or use certificates: "+keyClusterCA+", "+keyClusterCert+", "+keyClusterKey)
	case m.Token != "" && !isReference(m.Token):
		return literalSecretError(KeyJoinToken)
	}
	for key, addresses := range map[string][]string{KeyRPC: {m.RPC}, keyRPCAddress: {m.rpcAddress}, keyResourceManager: {m.ResourceManager}, keyJobManager: m.jobManager} {
		for _, address := range addresses {
			if _, _, err := net.SplitHostPort(address); err != nil && (address != "" || key == KeyRPC || key == keyJobManager) {
				return usererr.New(fmt.Sprintf("configuration: %s is %q; want host:port", key, address))
			}
		}
	}
	if err := m.checkKubernetes(); err != nil {
		return err
	}
	return m.Etcd.check(m.EtcdMembers() != nil)
}

// Advertised returns the address for other processes: the configured host, which certificates must
// match, and the bound port.
func (m *Membership) Advertised(bound net.Addr) (string, error) {
	if m.rpcAddress != "" {
		return m.rpcAddress, nil
	}
	host, _, err := net.SplitHostPort(m.RPC)
	if err != nil {
		return "", usererr.New(fmt.Sprintf("configuration: %s is %q; want host:port", KeyRPC, m.RPC))
	}
	_, port, err := net.SplitHostPort(bound.String())
	if err != nil {
		return "", fmt.Errorf("listen for other processes: %w", err)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return "", usererr.New(fmt.Sprintf("configuration: %s %s is a wildcard address, which cannot be advertised", KeyRPC, m.RPC),
			"set --"+keyRPCAddress+" to an address that other processes can reach")
	}
	here := func(address string) bool { loopback, err := deploy.IsLoopback(address); return err == nil && loopback }
	if here(m.RPC) && slices.ContainsFunc(m.jobManager, func(address string) bool { return !here(address) }) {
		return "", usererr.New(fmt.Sprintf("configuration: %s %s cannot be reached by other hosts, but a JobManager is remote", KeyRPC, m.RPC),
			"set --"+KeyRPC+" or --"+keyRPCAddress+" to an address that other hosts can reach")
	}
	return net.JoinHostPort(host, port), nil
}

// Attributes identify the process in logs and telemetry.
func (m *Membership) Attributes() []attribute.KeyValue {
	switch m.Role {
	case "":
		return nil
	case RoleTaskManager:
		return []attribute.KeyValue{attribute.String(KeyRole, m.Role), attribute.String(KeyProcess, m.Name)}
	}
	return []attribute.KeyValue{attribute.String(KeyRole, m.Role)}
}

// TagLogger adds Attributes to every line of log.
func (m *Membership) TagLogger(log *slog.Logger) *slog.Logger {
	for _, mark := range m.Attributes() {
		log = log.With(string(mark.Key), mark.Value.AsString())
	}
	return log
}

// LockFile returns the path of a file election.
func (m *Membership) LockFile() (path string, ok bool) { return strings.CutPrefix(m.HA, haFile) }

func (m *Membership) haKnown() bool {
	if members := m.EtcdMembers(); members != nil {
		return !slices.ContainsFunc(members, func(address string) bool { return !isEtcdMember(address) })
	}
	path, ok := m.LockFile()
	return ok && path != "" || m.HA == HAKafka || m.HA == HAKubernetes
}

// ElectionName names the election's topic and group in Kafka.
func (c *Config) ElectionName() string { return c.KafkaPrefix + c.Member.ElectionKey() }

// ElectionKey names the election in etcd or Kubernetes, where the Kafka prefix does not apply.
func (m *Membership) ElectionKey() string { return "weir-" + m.ID + "-" + RoleJobManager }

// addTo adds the settings to those that are printed.
func (m *Membership) addTo(values map[string]any) {
	if m.Role == "" {
		return
	}
	for key, value := range map[string]string{
		keyCluster: m.ID, KeyRPC: m.RPC, keyRPCAddress: m.rpcAddress, KeyJoinToken: m.Token, keyClusterCA: m.ca, keyClusterCert: m.cert, keyClusterKey: m.key,
		keyManagerCertName: m.ManagerCertName,
		keyLabels:          m.Labels.String(), KeyHA: m.HA, keyResourceManager: m.ResourceManager, keyEtcdCA: m.Etcd.ca, keyEtcdCert: m.Etcd.cert, keyEtcdKey: m.Etcd.key, keyEtcdUsername: m.Etcd.Username, keyEtcdPassword: m.Etcd.Password,
		keyPodTemplate: m.Kubernetes.PodTemplate, keyServiceAccount: m.Kubernetes.ServiceAccountDir,
	} {
		if value != "" {
			values[key] = value
		}
	}
	maps.Copy(values, resourceSettings(m.Offers))
	m.Fleet.addTo(values)
	if m.Kubernetes.GitOps {
		values[keyGitOps] = true
	}
	if policy := m.Kubernetes.DefaultPolicy; policy != nil {
		text, _ := json.Marshal(policy) // it is plain data
		values[keyDefaultPolicy] = string(text)
	}
	if m.Role == RoleTaskManager {
		values[keyName], values[keyJobManager] = m.Name, strings.Join(m.jobManager, ",")
		values[keyDrainTimeout] = m.DrainTimeout.String()
	}
}

// TLS returns the certificates for cluster connections, or nil.
func (m *Membership) TLS() *functions.TLS {
	if m.ca == "" {
		return nil
	}
	return &functions.TLS{CA: m.ca, Cert: m.cert, Key: m.key}
}
