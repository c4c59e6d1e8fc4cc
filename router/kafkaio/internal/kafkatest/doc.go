// Package kafkatest provides a Kafka cluster for tests that run under testing/synctest.
package kafkatest
