// Package connectors tests files, Redis Streams and webhooks against the weir binary.
package connectors
