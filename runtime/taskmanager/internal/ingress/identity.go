package ingress

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
)

// redisIDHeader has the ID of a stream's entry. It follows the headers from the entry's fields.
const redisIDHeader = "redis-id"

// identifyUnnamed returns the extensions of m, which was made from a record of a log without an ID.
// Such a log reuses its offsets if it is recreated, and those of Redis shift if entries are deleted.
func identifyUnnamed(spec *functions.Ingress, topic string, record *router.Record, m *functions.Message) []byte {
	if spec.Redis == nil {
		return identity.Of(m).At(record.Time).Replace(m.Ext)
	}
	for _, h := range slices.Backward(record.Headers) {
		if h.Key == redisIDHeader {
			return identity.ID{}.With("entry", []byte(spec.ID), []byte(topic), h.Value, m.Key).Replace(m.Ext)
		}
	}
	return identity.Without(m.Ext, tags.Origin)
}
