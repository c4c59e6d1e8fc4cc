// Package kconn connects to Kafka clusters: client options, TLS and SASL, request deadlines and
// retries, metadata, and the detection of outages, throttling and frozen brokers.
//
// Every client in kafkaio is built from Options, so all of them behave alike.
package kconn
