package kafkaio

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// markerEndInterval is how often an egress lists the end offsets of the marker topic.
const markerEndInterval = time.Minute

// markerHint is the cookie of a lane, in big-endian field order. It states that marker Number is
// committed and that any later marker of the lane has an offset of at least From. Without it, an
// idle lane would read the whole partition at every recovery: compaction keeps the control batch of
// each transaction for delete.retention.ms.
//
// A cookie of one byte holds only Partitions.
type markerHint struct {
	Partitions uint8    // over which lanes are spread
	TopicID    [16]byte // zero if the other fields are unknown
	Number     uint64
	From       int64
}

func parseMarkerHint(cookie []byte) (h markerHint) {
	if _, err := binary.Decode(cookie, binary.BigEndian, &h); err != nil && len(cookie) > 0 {
		return markerHint{Partitions: cookie[0]}
	}
	return h
}

// cookie returns the encoded hint. It may be called while the lane publishes.
func (m *markerLog) cookie() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance()
	token(m.e.activity.checkpointed)
	b, _ := binary.Append(nil, binary.BigEndian, &m.hint) // the type has a fixed size
	return b
}

// advance moves the hint to the last known end of the partition, unless the lane may have written a
// marker that the hint does not cover. The caller holds mu.
func (m *markerLog) advance() {
	if ends := m.e.markerEnds.Load(); ends != nil && !m.writing && ends.topicID == m.hint.TopicID {
		key := m.partition()
		if end, ok := ends.Lookup(key.topic, key.id); ok && end.Err == nil {
			m.hint.From = max(m.hint.From, end.Offset)
		}
	}
}

// begin must be called before the lane writes a marker.
func (m *markerLog) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance()
	m.writing = true
}

// committed records the lane's last marker. No later marker may be in flight.
func (m *markerLog) committed(number uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hint.Number, m.writing = number, false
	m.hint.Partitions, m.hint.TopicID = uint8(m.partitions), m.topicID
	m.hint.From = max(m.hint.From, m.searched)
}

// listMarkerEnds updates markerEnds. Offsets that are missing or outdated only make a later
// recovery read more.
func (e *Egress) listMarkerEnds(ctx context.Context) {
	if t := e.known(e.markerTopic()); t != nil && !e.cfg.Embedded {
		ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
		defer cancel()
		ends, _ := e.adm.ListEndOffsets(ctx, t.Name)
		e.markerEnds.Store(&markerEnds{t.ID, ends})
	}
}

// markerEnds holds the end offsets of one incarnation of the marker topic.
type markerEnds struct {
	topicID [16]byte
	kadm.ListedOffsets
}
