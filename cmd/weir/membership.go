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
	flags.String(keyCluster, defaultCluster, "id of the cluster; processes of another one are refused")
	flags.String(keyRPCAddress, "", "address at which the other processes reach --rpc, where it is not the same")
	flags.String(keyJoinToken, "", "secret that the processes of the cluster share, as ${env:NAME} or ${file:PATH}; certificates take its place")
	flags.String(keyClusterCA, "", "PEM file of the authority that the certificates of all processes come from")
	flags.String(keyClusterCert, "", "PEM file of this process's certificate")
	flags.String(keyClusterKey, "", "PEM file of that certificate's key, not encrypted")
	addResourceFlags(flags, role)
	if role == roleResourceManager {
		flags.String(keyRPC, defaultResources, "address that takes the connections of JobManagers and TaskManagers")
		flags.String(keyLabels, "", "labels of the TaskManagers that the driver starts, such as zone=a,disk=ssd")
		flags.AddFlagSet(fleetFlags())
		return flags
	}
	flags.String(keyResourceManager, "", "address of the ResourceManager, where it is a process of its own; by default it is in the JobManager's")
	if role == roleJobManager {
		flags.String(keyRPC, defaultRPC, "address that takes the connections of TaskManagers")
		flags.String(keyHA, "", "how one of several JobManagers is chosen to lead: kafka, file:PATH, a file that they lock, or etcd://host:port,host:port; by default there is one")
		addEtcdFlags(flags)
		flags.String(keyLabels, "", "labels of the TaskManagers that the driver starts, such as zone=a,disk=ssd")
		flags.AddFlagSet(fleetFlags())
		return flags
	}
	flags.String(keyRPC, "127.0.0.1:0", "address that takes the connections of other TaskManagers")
	flags.String(keyJobManager, defaultRPC, "addresses of JobManagers, comma separated")
	flags.String(keyLabels, "", "what this TaskManager has, for jobs that ask for it, such as zone=a,disk=ssd")
	flags.String(keyName, "", "name of this TaskManager, unique in the cluster and the same after a restart; the host's by default")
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
		return m, failed(fmt.Sprintf("configuration: %s is %q: %v", keyLabels, value(keyLabels), err), "write name=value, comma separated, such as zone=a,disk=ssd")
	}
	if m.offers, err = resourcesOf(value); err != nil {
		return m, err
	}
	if role == roleTaskManager {
		m.name = value(keyName)
		if m.name == "" {
			host, err := os.Hostname()
			if err != nil {
				return m, failed("configuration: this host has no name", "name the TaskManager with --"+keyName)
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
		return failed("configuration: " + keyCluster + " is empty")
	case m.ha != "" && !m.haKnown():
		return failed(fmt.Sprintf("configuration: %s is %q", keyHA, m.ha), "write kafka, file:PATH with a file that all JobManagers of the cluster can lock, etcd://host:port,host:port, or nothing when there is one")
	case m.role == roleTaskManager && (strings.HasPrefix(m.name, roleJobManager) || strings.HasPrefix(m.name, roleResourceManager)):
		return failed(fmt.Sprintf("configuration: %s is %q, which is a role", keyName, m.name))
	case m.resources != "" && m.fleet.driver != "":
		return failed("configuration: "+keyDriver+" is set, and "+keyResourceManager+" as well", "it is the ResourceManager that starts TaskManagers: set --"+keyDriver+" there")
	case checkpoints == "" && (m.role != roleResourceManager || m.fleet.driver == driverProcess):
		return failed("configuration: "+keyCheckpoints+" is missing", "name what all processes of the cluster share: a directory on a mount, or s3://bucket/prefix")
	case !secure && slices.ContainsFunc(tls, func(file string) bool { return file != "" }):
		return failed("configuration: one of "+keyClusterCA+", "+keyClusterCert+" and "+keyClusterKey+" is missing", "set all three, or none and "+keyJoinToken)
	case !secure && m.token == "":
		return failed("configuration: "+keyJoinToken+" is missing", "write ${env:NAME} or ${file:PATH}, or use certificates: "+keyClusterCA+", "+keyClusterCert+", "+keyClusterKey)
	case m.token != "" && !refers(m.token):
		return inClear(keyJoinToken)
	}
	for key, addresses := range map[string][]string{keyRPC: {m.rpc}, keyRPCAddress: {m.rpcAddress}, keyResourceManager: {m.resources}, keyJobManager: m.jobManager} {
		for _, address := range addresses {
			if _, _, err := net.SplitHostPort(address); err != nil && (address != "" || key == keyRPC || key == keyJobManager) {
				return failed(fmt.Sprintf("configuration: %s is %q; want host:port", key, address))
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
		return "", failed(fmt.Sprintf("configuration: %s is %q; want host:port", keyRPC, m.rpc))
	}
	_, port, err := net.SplitHostPort(bound.String())
	if err != nil {
		return "", fmt.Errorf("listen for other processes: %w", err)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return "", failed(fmt.Sprintf("configuration: %s %s is every address of this host, and other processes need one", keyRPC, m.rpc),
			"name the one that they reach with --"+keyRPCAddress)
	}
	here := func(address string) bool { loopback, err := deploy.IsLoopback(address); return err == nil && loopback }
	if here(m.rpc) && slices.ContainsFunc(m.jobManager, func(address string) bool { return !here(address) }) {
		return "", failed(fmt.Sprintf("configuration: %s %s cannot be reached by other hosts, and a JobManager is on one", keyRPC, m.rpc),
			"listen where TaskManagers of other hosts reach this one, with --"+keyRPC+" or --"+keyRPCAddress)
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
func (m *membership) electionName() string { return "weir-" + m.id + "-" + roleJobManager }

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
