// Package endpointurl defines the stored form of the URL of a remote function's endpoint, which also
// says whether the endpoint replies.
package endpointurl

import "strings"

// RepliesSuffix ends the URL of an endpoint with "replies: true". Releases without replies refuse it
// as an unknown placeholder, so none of their jobs has it.
const RepliesSuffix = "#{replies}"

// Replies reports whether the endpoint's functions can reply.
func Replies(stored string) bool { return strings.HasSuffix(stored, RepliesSuffix) }

// Template returns the urlPathTemplate of module.yaml.
func Template(stored string) string { return strings.TrimSuffix(stored, RepliesSuffix) }
