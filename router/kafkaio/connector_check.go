package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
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

// checkJob verifies a job's topics and credentials, and returns a summary for the user.
func checkJob(ctx context.Context, env connector.Env, job *functions.Job) ([]string, error) {
	var checked []string
	var clusters []functions.Cluster
	need := map[string]map[string]topicNeed{} // by address and topic
	add := func(c functions.Cluster, topic string, create int, level topicNeed) error {
		c, _, err := resolveCluster(env, c)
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
		if !job.Egresses[i].Cluster.Kafka() {
			continue
		}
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
	for _, c := range clusters {
		said, err := checkCluster(ctx, env, c, need[c.Address])
		if err != nil {
			return nil, err
		}
		checked = append(checked, said)
	}
	return checked, nil
}

func checkCluster(ctx context.Context, env connector.Env, c functions.Cluster, topics map[string]topicNeed) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, connector.CheckTimeout)
	defer cancel()
	if err := checkSecrets(env, c); err != nil {
		return "", err
	}
	client, err := OpenClient(c, clusterSecrets(env, c), env.Log)
	if err != nil {
		return "", &router.Problem{Type: "bad-cluster", Title: "the Kafka cluster cannot be used", Status: http.StatusUnprocessableEntity, Detail: err.Error()}
	}
	defer client.Close()
	if err := connectionProblem(env, c.Address, client.Reach(ctx)); err != nil {
		return "", err
	}
	result := "topics exist on " + c.Address
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		there, near, err := client.Exists(ctx, topic)
		if err := connectionProblem(env, c.Address, err); err != nil {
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

// connectionProblem returns a problem if the broker rejected the TLS or SASL settings, or else nil.
func connectionProblem(env connector.Env, address string, err error) error {
	place := "check tls and sasl of the ingress or egress in module.yaml"
	if address == env.Kafka.Default.Address {
		place = "check the server's --kafka-* settings, and tls and sasl in module.yaml"
	}
	var connection *ConnectionError
	switch {
	case errors.As(err, &connection) && !errors.Is(err, router.ErrAuth):
		return &router.Problem{Type: "kafka-connection", Title: "the broker cannot be used with these settings", Status: http.StatusUnprocessableEntity,
			Detail: connection.Error() + "\n" + place, Docs: "docs/reference/errors.md#kafka-connection"}
	case errors.Is(err, router.ErrAuth):
		return &router.Problem{Type: "kafka-credentials", Title: "the broker rejected the credentials", Status: http.StatusUnprocessableEntity,
			Detail: fmt.Sprintf("%s: %v\n%s", address, err, place), Docs: "docs/reference/errors.md#kafka-credentials"}
	}
	return nil
}

func missingTopic(address, topic string, near []string) error {
	detail := fmt.Sprintf("topic %q does not exist on %s", topic, address)
	if len(near) > 0 {
		detail += fmt.Sprintf("; a similar topic is %q", near[0])
	}
	return &router.Problem{Type: "unknown-topic", Title: "a topic does not exist", Status: http.StatusUnprocessableEntity, Subject: topic,
		Detail: detail + "; create the topic, or add create: 1 to its entry in module.yaml", Docs: "docs/reference/errors.md#unknown-topic"}
}

// checkSecrets resolves a cluster's credentials, so that a deployment fails before it connects.
func checkSecrets(env connector.Env, c functions.Cluster) error {
	if c.SASL == nil {
		return nil
	}
	if _, err := c.SASL.Resolve(clusterSecrets(env, c)); err != nil {
		return &router.Problem{Type: "kafka-credentials", Title: "cannot resolve the Kafka credentials", Status: http.StatusUnprocessableEntity,
			Detail: fmt.Sprintf("%s: %v", c.Address, err), Docs: "docs/reference/errors.md#kafka-credentials"}
	}
	return nil
}
