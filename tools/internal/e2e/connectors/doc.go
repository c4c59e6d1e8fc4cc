// Package connectors tests formats, files, Redis Streams, webhooks and remote functions against
// the weir binary.
package connectors
