package functions

import "slices"

// UsesKafka reports whether the job needs a Kafka cluster, if only for the dead letters of a file or
// Redis ingress. A job that does not stores its dead letters with its checkpoints.
func (j *Job) UsesKafka() bool {
	return j.hasKafkaConnector() || len(j.Ingresses) > 0 && !j.StoreDeadLetters
}

func (j *Job) hasKafkaConnector() bool {
	return len(j.Egresses) > 0 || slices.ContainsFunc(j.Ingresses, func(in Ingress) bool { return in.Kafka() })
}

// KafkaOptional reports whether the job has only file and Redis ingresses, no egress, and no
// dead-letter topic other than the default one.
func (j *Job) KafkaOptional() bool {
	named := func(topic string) bool {
		return topic != j.kafkaName()+deadLetterSuffix && topic != j.KafkaPrefix+j.kafkaName()+deadLetterSuffix
	}
	return len(j.Ingresses) > 0 && !j.hasKafkaConnector() &&
		!slices.ContainsFunc(j.Modules, func(m Module) bool { return named(m.DeadLetter) }) &&
		!slices.ContainsFunc(j.Ingresses, func(in Ingress) bool {
			return named(in.Invalid.DeadLetter) || in.Cluster.Address != EmbeddedCluster
		})
}
