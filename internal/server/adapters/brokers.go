package adapters

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

const (
	// checkLimit is how long a deployment waits for a broker to say which topics it has; one that does not answer is no
	// reason to refuse a job, which waits for it.
	checkLimit = 3 * time.Second
	// reachAgain is the pause between two looks for a broker that is away.
	reachAgain = 200 * time.Millisecond
)

// topicNeed is the consequence of a missing topic, from least to most severe.
type topicNeed int

const (
	topicCreated  topicNeed = iota
	topicAwaited            // see functions.Ingress.AwaitTopics
	topicOptional           // the default topic of an egress that may write to any topic
	topicRequired
)

func ingressNeed(in *functions.Ingress) topicNeed {
	if in.AwaitTopics {
		return topicAwaited
	}
	return topicRequired
}

// Check verifies a job's topics, credentials and state backend, and returns a summary for the user.
func (a *Set) Check(ctx context.Context, job *functions.Job) ([]string, error) {
	checked, err := a.checkConnectors(ctx, job)
	if err != nil {
		return nil, err
	}
	var clusters []functions.Cluster
	need := map[string]map[string]topicNeed{} // by address and topic
	add := func(c functions.Cluster, topic string, create int, level topicNeed) error {
		c, _, err := a.cluster(c)
		if err != nil {
			return err
		}
		if need[c.Address] == nil {
			need[c.Address] = map[string]topicNeed{}
			clusters = append(clusters, c)
		}
		if create > 0 {
			level = topicCreated
		}
		if topic != "" {
			need[c.Address][topic] = max(need[c.Address][topic], level)
		}
		return nil
	}
	for i := range job.Ingresses {
		for _, t := range job.Ingresses[i].Topics {
			if !job.Ingresses[i].Kafka() {
				continue
			}
			if err := add(job.Ingresses[i].Cluster, t.Topic, t.Create, ingressNeed(&job.Ingresses[i])); err != nil {
				return nil, err
			}
		}
	}
	for i := range job.Egresses {
		level := topicRequired
		if job.Egresses[i].AnyTopic {
			level = topicOptional
		}
		for _, t := range job.Egresses[i].Topics {
			if err := add(job.Egresses[i].Cluster, t, job.Egresses[i].Create, level); err != nil {
				return nil, err
			}
		}
	}
	if err := a.checkEndpoints(job); err != nil {
		return nil, err
	}
	if err := a.checkServices(job); err != nil {
		return nil, err
	}
	switch said, err := a.checkState(ctx, job); {
	case err != nil:
		return nil, err
	case said != "":
		checked = append(checked, said)
	}
	for _, c := range clusters {
		said, err := a.checkCluster(ctx, c, need[c.Address])
		if err != nil {
			return nil, err
		}
		checked = append(checked, said)
	}
	return checked, nil
}

func (a *Set) checkCluster(ctx context.Context, c functions.Cluster, topics map[string]topicNeed) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	if err := a.checkSecrets(c); err != nil {
		return "", err
	}
	client, err := kafkaio.OpenClient(c, a.secrets(c), a.Log)
	if err != nil {
		return "", &router.Problem{Type: "bad-cluster", Title: "the Kafka cluster cannot be used", Status: http.StatusUnprocessableEntity, Detail: err.Error()}
	}
	defer client.Close()
	if err := a.connectionProblem(c.Address, client.Reach(ctx)); err != nil {
		return "", err
	}
	result := "topics exist on " + c.Address
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		there, near, err := client.Exists(ctx, topic)
		if err := a.connectionProblem(c.Address, err); err != nil {
			return "", err
		}
		switch {
		case err != nil:
			return fmt.Sprintf("broker %s is unavailable: a new job waits for it, and a running job keeps its current version", c.Address), nil
		case !there && topics[topic] == topicAwaited:
			result += fmt.Sprintf(" (except %q, which the job waits for)", topic)
		case !there && topics[topic] == topicOptional:
			result += fmt.Sprintf(" (default egress topic %q is missing, so records sent to it will fail)", topic)
		case !there && topics[topic] == topicRequired:
			return "", missingTopic(c.Address, topic, near)
		}
	}
	return result, nil
}

// ClusterID returns the ID of the Kafka cluster that a job names.
func (a *Set) ClusterID(ctx context.Context, c functions.Cluster) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	client, err := a.open(c)
	if err != nil {
		return "", err
	}
	defer client.Close()
	return client.ClusterID(ctx)
}

// open makes a client of a cluster as a job names it.
func (a *Set) open(c functions.Cluster) (*kafkaio.Client, error) {
	c, _, err := a.cluster(c)
	if err != nil {
		return nil, err
	}
	return kafkaio.OpenClient(c, a.secrets(c), a.Log)
}

// Watch reports the availability of a cluster until ctx ends. It skips the embedded broker.
func (a *Set) Watch(ctx context.Context, c functions.Cluster, tell func(error)) {
	c, embedded, err := a.cluster(c)
	if err == nil && !embedded {
		_ = kafkaio.Watch(ctx, kafkaio.WatchConfig{Cluster: c, Secrets: a.secrets(c)}, tell)
	}
}

// Probe checks once whether a cluster is available.
func (a *Set) Probe(ctx context.Context, c functions.Cluster) error {
	c, _, err := a.cluster(c)
	if err != nil {
		return err
	}
	return kafkaio.Look(ctx, kafkaio.WatchConfig{Cluster: c, Secrets: a.secrets(c)})
}

// Reach waits for a cluster. If ctx ends first, it returns the last connection error.
func (a *Set) Reach(ctx context.Context, c functions.Cluster) error {
	client, err := a.open(c)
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

// connectionProblem returns a problem if the broker rejected the TLS or SASL settings, or else nil.
func (a *Set) connectionProblem(address string, err error) error {
	place := "check tls and sasl of the ingress or egress in module.yaml"
	if address == a.Broker.Address {
		place = "check the server's --kafka-* settings, and tls and sasl in module.yaml"
	}
	var connection *kafkaio.ConnectionError
	switch {
	case errors.As(err, &connection) && !errors.Is(err, router.ErrAuth):
		return &router.Problem{Type: "kafka-connection", Title: "the broker cannot be used with these settings", Status: http.StatusUnprocessableEntity,
			Detail: connection.Error() + "\n" + place, Docs: "docs/errors.md#kafka-connection"}
	case errors.Is(err, router.ErrAuth):
		return &router.Problem{Type: "kafka-credentials", Title: "the broker rejected the credentials", Status: http.StatusUnprocessableEntity,
			Detail: fmt.Sprintf("%s: %v\n%s", address, err, place), Docs: "docs/errors.md#kafka-credentials"}
	}
	return nil
}

func missingTopic(address, topic string, near []string) error {
	detail := fmt.Sprintf("topic %q does not exist on %s", topic, address)
	if len(near) > 0 {
		detail += fmt.Sprintf("; a similar topic is %q", near[0])
	}
	return &router.Problem{Type: "unknown-topic", Title: "a topic does not exist", Status: http.StatusUnprocessableEntity,
		Detail: detail + "; create the topic, or add create: 1 to its entry in module.yaml", Docs: "docs/errors.md#unknown-topic"}
}
