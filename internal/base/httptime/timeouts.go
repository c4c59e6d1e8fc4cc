// Package httptime has the timeouts of a process's HTTP listeners, and parses Retry-After.
package httptime

import "time"

// The default timeouts of the control API and the data plane.
const (
	DefaultRead = 10 * time.Second // for a client to send an invocation
	DefaultIdle = 2 * time.Minute  // for a connection between requests
)
