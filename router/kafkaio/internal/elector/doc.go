// Package elector elects a leader through a Kafka consumer group: the member that is assigned the
// only partition of a topic leads.
package elector
