package plan

import (
	"fmt"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// Egress is a destination that functions address by ID.
type Egress struct {
	ID       string
	Index    uint16 // in Job.Egresses
	Cluster  int    // gets its records
	Home     int    // the cluster of its own destination, which differs if another carries them
	Delivery functions.Delivery
	Topic    []byte
	Encoder  router.Encoder // set by the worker if the egress has a format
	Shared   bool           // see Plan.ShareTransactions

	topics      map[string]bool // the declared topics
	anyTopic    bool            // other topics are allowed too, except deadLetters
	deadLetters map[string]bool
	topicless   bool // the destination is not Kafka
}

// Cluster is a destination: a Kafka cluster, which egresses share, or the target of another egress.
type Cluster struct {
	Key     string
	Spec    functions.Cluster
	Egress  router.Egress // set by the worker before tasks start
	Carries []string      // as in checkpoint.Lane

	lanePrefix string
}

// LaneID returns the ID, and so the marker key, of a task's lane. It contains the job's UID,
// so a job that is recreated under the same name never sees its predecessor's markers.
func (c *Cluster) LaneID(task int) string { return c.lanePrefix + strconv.Itoa(task) }

// linkEgresses collects the clusters of the egresses, then those of the ingresses, which receive
// dead letters.
func (p *Plan) linkEgresses(job *functions.Job) {
	for i := range job.Egresses {
		e := &job.Egresses[i]
		target := &Egress{ID: e.ID, Index: uint16(i), Cluster: p.ClusterIndex(e.Cluster), Delivery: e.Delivery, Topic: []byte(e.Topic), topics: map[string]bool{}}
		target.Home = target.Cluster
		for _, topic := range e.Topics {
			target.topics[topic] = true
		}
		target.anyTopic, target.deadLetters = e.AnyTopic, p.deadLetterTopics(target.Cluster)
		if target.topicless = !e.Cluster.Kafka(); target.topicless {
			// Without an encoder, tasks assume that Check depends only on the size of a record.
			target.Encoder = func(*router.EgressRecord) error { return nil }
		}
		p.Egresses[e.ID] = target
	}
	for i := range job.Ingresses {
		p.ClusterIndex(job.Ingresses[i].Cluster)
	}
	if cluster, ok := job.DeadLetterCluster(); ok {
		p.DeadLetterCluster = p.ClusterIndex(cluster)
	}
}

// ClusterIndex returns the position in Clusters of a destination. It returns -1 for a Kafka
// cluster if the job does not use Kafka.
func (p *Plan) ClusterIndex(spec functions.Cluster) int {
	if spec.Kafka() && !p.Job.UsesKafka() {
		return -1
	}
	key := wire.ClusterKey(spec)
	for i, c := range p.Clusters {
		if c.Key == key {
			return i
		}
	}
	p.Clusters = append(p.Clusters, &Cluster{Key: key, Spec: spec})
	return len(p.Clusters) - 1
}

// Topics returns the topics that the job writes to in a cluster, including dead-letter topics, with
// the number of partitions to create. Zero means that the topic must exist.
func (p *Plan) Topics(cluster int) map[string]int {
	topics := map[string]int{}
	for i := range p.Job.Egresses {
		e := &p.Job.Egresses[i]
		if p.Clusters[cluster].Key != wire.ClusterKey(e.Cluster) {
			continue
		}
		for _, topic := range e.Topics {
			topics[topic] = e.Create
		}
	}
	for topic := range p.deadLetterTopics(cluster) {
		if _, declared := topics[topic]; !declared && topic != "" {
			topics[topic] = deadLetterPartitions
		}
	}
	return topics
}

// deadLetterPartitions is 1 because order matters more than throughput for dead letters.
const deadLetterPartitions = 1

// DefaultDeadLetter returns the first module's dead-letter topic. It receives diverted records and
// messages for removed functions.
func (p *Plan) DefaultDeadLetter() string {
	if len(p.Job.Modules) == 0 {
		return ""
	}
	return p.Job.Modules[0].DeadLetter
}

// Route says where the records of one ingress topic go.
type Route struct {
	Targets   []uint16
	TypeExt   []byte // the value type as an extension
	KeyHeader string

	RemoteNames map[int]string // names of the remote functions, by index in Targets
	Handlers    []string       // by index in Targets; nil if all use the default handler

	Steps        []uint16
	Distribution string
	AssignsTime  bool // the topic has an eventTime expression
}

// ByKey reports whether the output of the steps goes to the instances with its keys.
func (r *Route) ByKey() bool {
	return r.Distribution == "" || r.Distribution == functions.DistributeByKey
}

// Routes returns a Route for each topic of an ingress.
func (p *Plan) Routes(spec *functions.Ingress) []Route {
	routes := make([]Route, 0, len(spec.Topics))
	for _, topic := range spec.Topics {
		r := Route{KeyHeader: topic.KeyHeader}
		r.Distribution, r.AssignsTime = topic.Distribution, topic.EventTime != ""
		for _, step := range topic.Steps {
			r.Steps = append(r.Steps, p.IDs[step.String()])
		}
		if topic.ValueType != "" {
			r.TypeExt = functions.AppendExt(nil, functions.TagType, []byte(topic.ValueType))
		}
		for _, target := range topic.Targets {
			p.addTarget(&r, target)
			if len(topic.Handlers) > 0 {
				r.Handlers = append(r.Handlers, topic.Handlers[target.String()])
			}
		}
		routes = append(routes, r)
	}
	return routes
}

// Describe names the destination of a record in an error.
func (e *Egress) Describe(topic []byte) string {
	if e.topicless {
		return fmt.Sprintf("egress %q", e.ID)
	}
	return fmt.Sprintf("egress %q, topic %q", e.ID, topic)
}

// CheckTopic returns an error if functions may not write to topic through e.
func (e *Egress) CheckTopic(topic []byte) error {
	switch {
	case e.topics[string(topic)]:
	case e.topicless:
		return fmt.Errorf("egress %q has no topics; write the record without topic %q", e.ID, topic)
	case !e.anyTopic:
		return fmt.Errorf("egress %q: topic %q is not declared; add it to spec.topics of the egress", e.ID, topic)
	case e.deadLetters[string(topic)]:
		return fmt.Errorf("egress %q: topic %q holds the job's dead letters; write to another topic", e.ID, topic)
	}
	return nil
}

// deadLetterTopics returns the job's dead-letter topics in a cluster. Every cluster needs those of
// the modules, because a refused record is diverted within its own cluster.
func (p *Plan) deadLetterTopics(cluster int) map[string]bool {
	topics := map[string]bool{}
	for i := range p.Job.Modules {
		topics[p.Job.Modules[i].DeadLetter] = true
	}
	for i := range p.Job.Ingresses {
		if p.Clusters[cluster].Key == wire.ClusterKey(p.Job.Ingresses[i].Cluster) {
			topics[p.Job.Ingresses[i].Invalid.DeadLetter] = true
		}
	}
	return topics
}
