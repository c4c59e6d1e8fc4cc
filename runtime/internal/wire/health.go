package wire

import (
	"context"
	"encoding/binary"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
)

// FeatureHealth is the ability to receive Ping, Verdict and Unfit.
const FeatureHealth = "health"

// A dependency is something that tasks need from their host. Its key is one of these constants, a
// ClusterKey, or a result of one of the functions below.
const (
	DependencyStorage       = "storage"
	DependencyStorageWrites = "storage-writes"
	DependencyDisk          = "disk"
	DependencyLeader        = "jobmanager"
	DependencyRedis         = "redis" // only for jobs that keep their state there
)

// NeededByAll reports whether every job needs a dependency.
func NeededByAll(key string) bool {
	return key == DependencyStorage || key == DependencyStorageWrites || key == DependencyDisk || key == DependencyLeader
}

// PeerDependency returns the key for the connection to another TaskManager.
func PeerDependency(p Place) string { return "taskmanager/" + p.Endpoint + "@" + p.Address }

// LoginDependency returns the key for logging in to a destination with one job's credentials. Unlike
// a ClusterKey, it is never shared between jobs.
func LoginDependency(uid, cluster string) string { return "login/" + uid + "/" + cluster }

// JobDependency returns the key for whatever else a job needs from a host, such as its modules.
func JobDependency(uid string) string { return "job/" + uid }

// IsJobDependency reports whether a key is a result of JobDependency.
func IsJobDependency(key string) bool { return strings.HasPrefix(key, JobDependency("")) }

// Condition is how well a dependency works for one host. A higher value is worse.
type Condition uint8

// Values of Condition.
const (
	Working  Condition = iota
	Degraded           // some of its servers do not respond, it keeps going down, or a job has failed to start
	Down
)

// Check is the state of one dependency of a host.
type Check struct {
	Key       string    `json:"key"`
	Condition Condition `json:"condition,omitempty"`
	// Recovering means that it works, but not yet for long enough to move a healthy job there.
	Recovering bool `json:"recovering,omitempty"`
	// Fault is set unless the dependency is Working.
	Fault Fault `json:"fault,omitzero"`
}

// Fault describes a dependency that does not work.
type Fault struct {
	Dependency string `json:"dependency" doc:"What does not work: storage, disk, jobmanager, taskmanager, redis, kafka, egress or job."`
	Cause      string `json:"cause"`
	JobOnly    bool   `json:"jobOnly,omitempty" doc:"The dependency belongs to a job and not to the cluster, so the TaskManager stays ready."`
}

// Health is the part of an Offer that describes the TaskManager's dependencies.
type Health struct {
	Checks  []Check `json:"checks,omitempty"`
	Warning string  `json:"warning,omitempty"`
}

// Dependency says how to check something.
type Dependency struct {
	Key     string             `json:"key"`
	Cluster *functions.Cluster `json:"cluster,omitempty"`
	Login   bool               `json:"login,omitempty"` // with Cluster: Key is a LoginDependency
	Peer    *Place             `json:"peer,omitempty"`
}

type (
	// Verdict goes from the ResourceManager to a TaskManager every second while it is not empty,
	// and once more.
	Verdict struct {
		// Faults are the TaskManager's failed checks that another TaskManager passes.
		Faults []Fault `json:"faults,omitempty"`
		// Check has the dependencies to check in addition to those of its own tasks.
		Check []Dependency `json:"check,omitempty"`
	}
	// Unfit tells the JobManager that an attempt has tasks in a TaskManager with a fault, and that
	// there is room elsewhere. The JobManager responds with Reserve.Evade if the job can move now.
	Unfit struct {
		Attempt
		TaskManager string `json:"taskManager"`
		Cause       string `json:"cause"`
	}
	// Ping is a TaskManager's check of the JobManager. The response is Pong with the same ID.
	Ping struct {
		ID      uint64 `json:"id"`
		Leader  uint64 `json:"leader"`            // the leadership that the TaskManager follows
		Storage bool   `json:"storage,omitempty"` // its last check of the storage has passed
		Served  bool   `json:"served,omitempty"`  // so has its last Ping
	}
	Pong struct {
		ID      uint64 `json:"id"`
		Problem string `json:"problem,omitempty"` // why the JobManager cannot commit
	}
)

// timelyPong is the longest round trip of a connection that counts as working.
const timelyPong = 3 * time.Second

// WatchPeer keeps a connection to a place until ctx ends, and calls responded for each ping that
// is answered in time. responded must not block. As in an Exchange, only the endpoint with the
// smaller name may call it, so that two new connections do not replace each other.
func (h *Host) WatchPeer(ctx context.Context, p Place, responded func()) {
	h.want(p.Address, p.Endpoint)
	defer h.unwant(p.Address)
	h.mu.Lock()
	h.watchers[&p] = responded
	h.mu.Unlock()
	<-ctx.Done()
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.watchers, &p)
}

// ping returns a ping whose payload, which the peer sends back, is the age of the link.
func (l *link) ping() packet {
	return packet{kind: packetPing, payload: binary.LittleEndian.AppendUint64(nil, uint64(time.Since(l.began)))}
}

// ponged passes the response to a ping on to the watchers of the peer.
func (l *link) ponged(payload []byte) {
	if sent := time.Duration(binary.LittleEndian.Uint64(payload)); time.Since(l.began)-sent > timelyPong {
		return
	}
	l.host.mu.Lock()
	defer l.host.mu.Unlock()
	for p, responded := range l.host.watchers {
		if l.host.way(*p) == l {
			responded()
		}
	}
}
