// Package lifecycle tests shadows, sleeping and autoscaling with the weir binary and Apache Kafka.
package lifecycle
