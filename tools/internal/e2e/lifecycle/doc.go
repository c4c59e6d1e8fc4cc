// Package lifecycle tests shadows, sleeping, autoscaling and workflows with the weir binary and Apache Kafka.
package lifecycle
