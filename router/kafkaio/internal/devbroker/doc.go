// Package devbroker runs the in-process Kafka broker of weir dev.
//
// It wraps kfake, shields it from malformed requests, and repairs its files after a crash. It is
// the only code that depends on kfake's private file format.
package devbroker
