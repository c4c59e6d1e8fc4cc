package functions

import "slices"

// UsesKafka reports whether the job needs a Kafka cluster, if only for the dead letters of another
// kind of ingress. A job that does not stores its dead letters with its checkpoints.
func (j *Job) UsesKafka() bool {
	return j.hasKafkaConnector() || len(j.Ingresses) > 0 && !j.StoreDeadLetters
}

// DeadLetterCluster returns the cluster for the dead letters of functions: that of the first Kafka
// egress, or else of the first ingress. ok is false if the job does not use Kafka.
func (j *Job) DeadLetterCluster() (c Cluster, ok bool) {
	if i := slices.IndexFunc(j.Egresses, kafkaEgress); i >= 0 {
		return j.Egresses[i].Cluster, true
	}
	if !j.UsesKafka() {
		return Cluster{}, false
	}
	return j.Ingresses[0].Cluster, true
}

func kafkaEgress(e Egress) bool { return e.Cluster.Kafka() }

func (j *Job) hasKafkaConnector() bool {
	return slices.ContainsFunc(j.Egresses, kafkaEgress) || slices.ContainsFunc(j.Ingresses, func(in Ingress) bool { return in.Kafka() })
}

// KafkaOptional reports whether the job has an ingress, but no Kafka ingress or egress, and no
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
