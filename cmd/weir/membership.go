package main

import (
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.opentelemetry.io/otel/attribute"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/usererr"
	roles "github.com/weir-run/weir/runtime"
)

// membership is how a process is part of a cluster; the zero value is a process by itself.
type membership struct {
	role       string // roleJobManager, roleResourceManager or roleTaskManager
	id         string // of the cluster
	name       string // of the process
	rpc        string // where it listens for the others
	rpcAddress string // where they reach that; empty is where it listens
	jobManager []string
	resources  string // address of a ResourceManager in a process of its own; empty: JobManagers bring theirs
	ha         string // of a JobManager: how one of several is chosen to lead; empty: it is the only one
	etcd       etcdAccess
	token      string // as it is written: a reference
	ca         string
	cert       string
	key        string
	labels     functions.Labels    // of a TaskManager; of a JobManager: those of each that it has started
	offers     functions.Resources // likewise; 0 where the settings say nothing
	fleet      fleetSettings       // of a JobManager
}

// Roles, as commands, log lines and metrics name them.
const (
	roleJobManager      = "jobmanager"
	roleResourceManager = "resourcemanager"
	roleTaskManager     = "taskmanager"
)

// What marks lines of a log, and metrics, of a cluster.
const (
	keyRole    = "role"
	keyProcess = "process" // the name of a TaskManager
)

const (
	keyCluster         = "cluster"
	keyName            = "name"
	keyRPC             = "rpc"
	keyRPCAddress      = "rpc-address"
	keyJobManager      = "jobmanager"
	keyHA              = "high-availability"
	keyResourceManager = "resourcemanager"
	keyJoinToken       = "join-token"
	keyLabels          = "labels"
	keyClusterCA       = "cluster-ca"
	keyClusterCert     = "cluster-cert"
	keyClusterKey      = "cluster-key"
)

// Who chooses the leader: Kafka, the lock of the file whose path follows, or the etcd whose members follow.
const (
	haKafka = "kafka"
	haFile  = "file:"
	haEtcd  = "etcd://"
)

const (
	defaultCluster = "weir"
	// defaultRPC has the port of Flink's JobManager.
	defaultRPC       = "127.0.0.1:6123"
	defaultResources = "127.0.0.1:6124"
)

// memberFlags declares the flags of membership.
func memberFlags(role string) *pflag.FlagSet {
	flags := pflag.NewFlagSet("cluster", pflag.ContinueOnError)
	flags.String(keyCluster, defaultCluster, "cluster ID; processes with another ID cannot join")
	flags.String(keyRPCAddress, "", "RPC address to advertise, if it differs from --rpc")
	flags.String(keyJoinToken, "", "shared cluster secret, as ${env:NAME} or ${file:PATH}; optional with --cluster-cert")
	flags.String(keyClusterCA, "", "PEM file of the CA that signs the certificates of all cluster processes")
	flags.String(keyClusterCert, "", "PEM file of this process's certificate")
	flags.String(keyClusterKey, "", "PEM file of the certificate's unencrypted private key")
	addResourceFlags(flags, role)
	if role == roleResourceManager {
		flags.String(keyRPC, defaultResources, "listen address for other cluster processes")
		flags.String(keyLabels, "", "labels of the TaskManagers that the driver starts, such as zone=a,disk=ssd")
		flags.AddFlagSet(fleetFlags())
		return flags
	}
	flags.String(keyResourceManager, "", "address of a standalone ResourceManager (default: it runs in the JobManager)")
	if role == roleJobManager {
		flags.String(keyRPC, defaultRPC, "listen address for other cluster processes")
		flags.String(keyHA, "", "leader election: kafka, file:PATH or etcd://host:port,host:port (default: none)")
		addEtcdFlags(flags)
		flags.String(keyLabels, "", "labels of the TaskManagers that the driver starts, such as zone=a,disk=ssd")
		flags.AddFlagSet(fleetFlags())
		return flags
	}
	flags.String(keyRPC, "127.0.0.1:0", "listen address for other cluster processes")
	flags.String(keyJobManager, defaultRPC, "comma-separated RPC addresses of all JobManagers")
	flags.String(keyLabels, "", "labels for task placement, such as zone=a,disk=ssd")
	flags.String(keyName, "", "unique name that stays the same across restarts (default: the host name)")
	return flags
}

// memberOf reads settings and finds what is wrong with them.
func memberOf(role string, value func(key string) string) (membership, error) {
	m := membership{
		role: role, id: value(keyCluster), name: role, rpc: value(keyRPC), rpcAddress: value(keyRPCAddress), token: value(keyJoinToken),
		ca: value(keyClusterCA), cert: value(keyClusterCert), key: value(keyClusterKey), ha: value(keyHA), resources: value(keyResourceManager),
	}
	var err error
	if m.labels, err = functions.ParseLabels(value(keyLabels)); err != nil {
		return m, usererr.New(fmt.Sprintf("configuration: %s is %q: %v", keyLabels, value(keyLabels), err), "use comma-separated name=value pairs, such as zone=a,disk=ssd")
	}
	if m.offers, err = resourcesOf(value); err != nil {
		return m, err
	}
	if role == roleTaskManager {
		m.name = value(keyName)
		if m.name == "" {
			host, err := os.Hostname()
			if err != nil {
				return m, usererr.New("configuration: cannot determine the host name", "name the TaskManager with --"+keyName)
			}
			m.name = host
		}
		for address := range strings.SplitSeq(value(keyJobManager), ",") {
			m.jobManager = append(m.jobManager, strings.TrimSpace(address))
		}
	}
	if role == roleJobManager {
		m.etcd = etcdAccessOf(value)
	}
	if role != roleTaskManager {
		if m.fleet, err = fleetOf(value, m.ha != "" || role == roleResourceManager); err != nil {
			return m, err
		}
		m.fleet.apart = role == roleResourceManager
	}
	return m, m.check(value(keyCheckpoints))
}

// seeds are the processes that this one looks for.
func (m *membership) seeds() []string {
	if m.resources == "" {
		return m.jobManager
	}
	return append([]string{m.resources}, m.jobManager...)
}

// resourceEndpoint is the endpoint of a ResourceManager in a process of its own, and empty without one.
func (m *membership) resourceEndpoint() string {
	if m.resources == "" {
		return ""
	}
	return roles.ResourceManager
}

func (m *membership) check(checkpoints string) error {
	tls := []string{m.ca, m.cert, m.key}
	secure := !slices.Contains(tls, "")
	switch {
	case m.id == "":
		return usererr.New("configuration: " + keyCluster + " is empty")
	case m.ha != "" && !m.haKnown():
		return usererr.New(fmt.Sprintf("configuration: %s is %q", keyHA, m.ha), "use kafka, etcd://host:port,host:port, or file:PATH with a file that all JobManagers can lock")
	case m.role == roleTaskManager && (strings.HasPrefix(m.name, roleJobManager) || strings.HasPrefix(m.name, roleResourceManager)):
		return usererr.New(fmt.Sprintf("configuration: %s is %q, which is reserved for another role", keyName, m.name))
	case m.resources != "" && m.fleet.driver != "":
		return usererr.New("configuration: "+keyDriver+" and "+keyResourceManager+" cannot both be set", "set --"+keyDriver+" on the ResourceManager, which starts the TaskManagers")
	case checkpoints == "" && (m.role != roleResourceManager || m.fleet.driver == driverProcess):
		return usererr.New("configuration: "+keyCheckpoints+" is missing", "set it to storage that all processes share: a mounted directory, s3://bucket/prefix or kafka://topic")
	case !secure && slices.ContainsFunc(tls, func(file string) bool { return file != "" }):
		return usererr.New("configuration: one of "+keyClusterCA+", "+keyClusterCert+" and "+keyClusterKey+" is missing", "set all three, or use "+keyJoinToken+" instead")
	case !secure && m.token == "":
		return usererr.New("configuration: "+keyJoinToken+" is missing", "write ${env:NAME} or ${file:PATH}, or use certificates: "+keyClusterCA+", "+keyClusterCert+", "+keyClusterKey)
	case m.token != "" && !refers(m.token):
		return inClear(keyJoinToken)
	}
	for key, addresses := range map[string][]string{keyRPC: {m.rpc}, keyRPCAddress: {m.rpcAddress}, keyResourceManager: {m.resources}, keyJobManager: m.jobManager} {
		for _, address := range addresses {
			if _, _, err := net.SplitHostPort(address); err != nil && (address != "" || key == keyRPC || key == keyJobManager) {
				return usererr.New(fmt.Sprintf("configuration: %s is %q; want host:port", key, address))
			}
		}
	}
	return m.etcd.check(m.etcdMembers() != nil)
}

// advertised is where other processes reach the one that listens at bound: the host as it was written, because certificates
// are for names, and the port that it got.
func (m *membership) advertised(bound net.Addr) (string, error) {
	if m.rpcAddress != "" {
		return m.rpcAddress, nil
	}
	host, _, err := net.SplitHostPort(m.rpc)
	if err != nil {
		return "", usererr.New(fmt.Sprintf("configuration: %s is %q; want host:port", keyRPC, m.rpc))
	}
	_, port, err := net.SplitHostPort(bound.String())
	if err != nil {
		return "", fmt.Errorf("listen for other processes: %w", err)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return "", usererr.New(fmt.Sprintf("configuration: %s %s is a wildcard address, which cannot be advertised", keyRPC, m.rpc),
			"set --"+keyRPCAddress+" to an address that other processes can reach")
	}
	here := func(address string) bool { loopback, err := deploy.IsLoopback(address); return err == nil && loopback }
	if here(m.rpc) && slices.ContainsFunc(m.jobManager, func(address string) bool { return !here(address) }) {
		return "", usererr.New(fmt.Sprintf("configuration: %s %s cannot be reached by other hosts, but a JobManager is remote", keyRPC, m.rpc),
			"set --"+keyRPC+" or --"+keyRPCAddress+" to an address that other hosts can reach")
	}
	return net.JoinHostPort(host, port), nil
}

// marks say whose telemetry and lines of a log something is: several processes of a cluster may write to one place.
func (m *membership) marks() []attribute.KeyValue {
	switch m.role {
	case "":
		return nil
	case roleTaskManager:
		return []attribute.KeyValue{attribute.String(keyRole, m.role), attribute.String(keyProcess, m.name)}
	}
	return []attribute.KeyValue{attribute.String(keyRole, m.role)}
}

// mark has every line of a log begin with the marks.
func (m *membership) mark(log *slog.Logger) *slog.Logger {
	for _, mark := range m.marks() {
		log = log.With(string(mark.Key), mark.Value.AsString())
	}
	return log
}

// lockFile is the file whose lock makes a JobManager the leader; false when something else chooses.
func (m *membership) lockFile() (path string, ok bool) { return strings.CutPrefix(m.ha, haFile) }

func (m *membership) haKnown() bool {
	if members := m.etcdMembers(); members != nil {
		return !slices.ContainsFunc(members, func(address string) bool { return !isEtcdMember(address) })
	}
	path, ok := m.lockFile()
	return ok && path != "" || m.ha == haKafka
}

// electionName is what the processes have in common of which one is chosen.
func (c *Config) electionName() string { return c.KafkaPrefix + c.member.electionKey() }

// electionKey names the election in etcd, where the Kafka prefix does not apply.
func (m *membership) electionKey() string { return "weir-" + m.id + "-" + roleJobManager }

// addTo adds the settings to those that are printed.
func (m *membership) addTo(values map[string]any) {
	if m.role == "" {
		return
	}
	for key, value := range map[string]string{
		keyCluster: m.id, keyRPC: m.rpc, keyRPCAddress: m.rpcAddress, keyJoinToken: m.token, keyClusterCA: m.ca, keyClusterCert: m.cert, keyClusterKey: m.key,
		keyLabels: m.labels.String(), keyHA: m.ha, keyResourceManager: m.resources, keyEtcdCA: m.etcd.ca, keyEtcdCert: m.etcd.cert, keyEtcdKey: m.etcd.key, keyEtcdUsername: m.etcd.username, keyEtcdPassword: m.etcd.password,
	} {
		if value != "" {
			values[key] = value
		}
	}
	maps.Copy(values, resourceSettings(m.offers))
	m.fleet.addTo(values)
	if m.role == roleTaskManager {
		values[keyName], values[keyJobManager] = m.name, strings.Join(m.jobManager, ",")
	}
}

// tls are the certificates between processes; nil without.
func (m *membership) tls() *functions.TLS {
	if m.ca == "" {
		return nil
	}
	return &functions.TLS{CA: m.ca, Cert: m.cert, Key: m.key}
}
