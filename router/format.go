package router

import (
	"errors"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
)

// ErrUnreadable marks input that an ingress cannot read until an operator repairs it.
var ErrUnreadable = errors.New("unreadable input")

// Rejected is a record that an ingress could not decode. It is unchanged, for the dead letter.
type Rejected struct {
	Record
	Cause string
	NoKey bool // the policy invalid.noKey applies instead of invalid.malformed
	Final bool // no change to the job's format or expressions can make the record valid
}

// Headers of the dead letter of an invalid record. A redrive needs them to decode it again.
const (
	LetterIngress   = "weir-ingress"
	LetterTimestamp = "weir-timestamp" // of the record, in Unix milliseconds
)

// Encoder converts a record that a function writes to the format of its topic. It may replace Value
// and Ext, but not change their bytes. It is safe for concurrent use, does no I/O, and is not called
// for tombstones.
type Encoder func(*EgressRecord) error

// WebhookPrefix starts the Type of a call to a webhook, followed by "job/id", and the idempotency
// key of the call that delivers its event. Neither a function type nor a client's Idempotency-Key
// can contain a tab.
const WebhookPrefix = "webhook\t"

// TagRefused marks a call that only records why a request to a webhook was refused. Its value is the
// cause.
const TagRefused functions.Tag = tags.Refused

// Webhook returns the job and the ID of the webhook that the call addresses, if any.
func (c *Call) Webhook() (job, id string, ok bool) {
	name, ok := strings.CutPrefix(c.Type, WebhookPrefix)
	if !ok {
		return "", "", false
	}
	return strings.Cut(name, "/")
}

// Signed reports whether the call addresses a webhook and has a signature.
func (c *Call) Signed() bool {
	if _, _, ok := c.Webhook(); !ok {
		return false
	}
	for name := range functions.HTTPHeaders(c.Header) {
		if string(name) == "webhook-signature" {
			return true
		}
	}
	return false
}
