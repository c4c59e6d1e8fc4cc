package outbound

import "github.com/weir-run/weir/sdk/abi"

// isClientRetry reports whether a module of edition 2 has taken a fetch for the retry of a failed one.
// It gets one attempt.
func (c *call) isClientRetry() bool { return abi.PseudoHeader(c.headers, abi.HeaderRepeats) != nil }
