package kafkaio

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// markerTail is how many offsets before the end the search for a marker starts. The marker of a
// busy lane is near the end.
const markerTail = 1024

// noMarker is the result of a search that finds nothing. It is below every marker.
const noMarker = -1

// errUndecided reports a marker in an open transaction, which a later holder of the lane wrote.
var errUndecided = errors.New("another holder of the lane has an open transaction")

// markerLog locates and reads the markers of one lane. Only cookie may be called from outside the
// lane's goroutine. Before a read, the lane must initialise its producers, which ends its own
// transactions.
type markerLog struct {
	e          *Egress
	client     *idleClient // of the lane, which holds it
	lane       string
	partitions int      // over which lanes were spread when this one was recovered
	topicID    [16]byte // at that time
	searched   int64    // end of the lane's partition at the last read

	mu      sync.Mutex // guards the fields below
	hint    markerHint
	writing bool // a marker that hint does not cover may be in the log
}

// open prepares a recovery from a manifest's cookie. It reports whether the topic has been given
// more partitions since that manifest.
func (m *markerLog) open(client *idleClient, cookie []byte) (grown bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.client, m.hint, m.writing, m.searched = client, markerHint{}, true, 0
	if t := m.e.known(m.e.markerTopic()); t != nil {
		m.partitions, m.topicID = min(markerPartitions, len(t.Leaders)), t.ID
	}
	if m.e.cfg.Embedded { // it can lose a commit, and has another cookie
		m.topicID = [16]byte{}
		return false
	}
	hint := parseMarkerHint(cookie)
	m.partitions = max(m.partitions, int(hint.Partitions)) // an isolated broker may know of fewer
	grown = hint.Partitions > 0 && int(hint.Partitions) < m.partitions
	if !grown && hint.TopicID == m.topicID {
		m.hint = hint
	}
	return grown
}

// checkTopic recognizes a mirror by its marker topic, for a checkpoint of a release without cluster IDs.
func (m *markerLog) checkTopic(cookie []byte) error {
	was, none := parseMarkerHint(cookie).TopicID, [16]byte{}
	if m.e.cfg.clusterID != "" || was == none || m.topicID == none || was == m.topicID {
		return nil
	}
	return fmt.Errorf("%w: topic %s was re-created, or the address leads to another cluster; to continue there, run weir deploy --move-to %s",
		router.ErrMarker, m.e.markerTopic(), m.e.ClusterID())
}

// partition returns the partition to which the lane writes its markers.
func (m *markerLog) partition() partitionKey { return m.partitionAmong(m.partitions) }

func (m *markerLog) partitionAmong(partitions int) partitionKey {
	return partitionKey{m.e.markerTopic(), lanePartition(m.lane, 0, partitions)}
}

func (m *markerLog) record(number uint64) router.EgressRecord {
	return router.EgressRecord{
		Topic: []byte(m.e.markerTopic()), Key: []byte(m.lane), Value: binary.BigEndian.AppendUint64(nil, number), Time: time.Now().UnixMilli(),
	}
}

// last returns the lane's last committed marker. If the lane is known to be unused, it reads only
// the tail of the partition, which still verifies the Read permission.
func (m *markerLog) last(ctx context.Context, unused bool) (number uint64, found bool, err error) {
	if err := m.verifyCluster(ctx); err != nil {
		return 0, false, err
	}
	key := m.partition()
	end, err := m.fence(ctx, key)
	if err != nil {
		return 0, false, err
	}
	start, err := m.e.bound(ctx, key, m.e.adm.ListStartOffsets)
	if err != nil {
		return 0, false, err
	}
	m.mu.Lock()
	if m.hint.From < start || m.hint.From >= end { // the log has lost records
		m.hint = markerHint{Partitions: m.hint.Partitions}
	}
	hint := m.hint
	m.mu.Unlock()
	if m.searched > 0 { // the hint is not from a manifest, and another process may have held the lane
		hint.From = max(start, min(hint.From, m.searched))
	}
	hinted := hint.TopicID != [16]byte{}
	if hinted {
		start = hint.From
	} else if unused {
		start = max(start, end-markerTail)
	}
	marker, err := m.search(ctx, key, start, end)
	if err != nil {
		return 0, false, err
	}
	m.searched = end
	if marker == noMarker && hinted {
		return hint.Number, true, nil
	}
	return uint64(max(marker, 0)), marker != noMarker, nil
}

// verifyCluster keeps a lane from reading the markers of a mirror, if its address has moved there.
func (m *markerLog) verifyCluster(ctx context.Context) error {
	for n := 1; ; n++ {
		err := m.e.cluster.Verify(ctx, m.client.cl)
		if err == nil {
			return nil
		}
		if err := kconn.Retry(ctx, n, err); err != nil {
			return err
		}
	}
}

// former extends the result of last to the partitions that the lane used while the topic was
// smaller. Any of them may hold the latest marker.
func (m *markerLog) former(ctx context.Context, number uint64, found bool) (uint64, bool, error) {
	searched := map[partitionKey]bool{m.partition(): true}
	for partitions := m.partitions - 1; partitions > 0; partitions-- {
		key := m.partitionAmong(partitions)
		if searched[key] {
			continue
		}
		searched[key] = true
		end, err := m.fence(ctx, key)
		if err != nil {
			return 0, false, err
		}
		marker, err := m.search(ctx, key, 0, end)
		if err != nil {
			return 0, false, err
		}
		if marker != noMarker {
			number, found = max(number, uint64(marker)), true
		}
	}
	return number, found, nil
}

// search returns the lane's last committed marker in the offsets [start, end), or noMarker. It does
// not wait for the open transactions of other lanes.
func (m *markerLog) search(ctx context.Context, key partitionKey, start, end int64) (int64, error) {
	defer m.e.delays.clear(m)
	for n := 1; ; n++ {
		stable, err := m.e.bound(ctx, key, m.e.adm.ListCommittedOffsets)
		if err != nil {
			return 0, err
		}
		marker, err := m.searchUnstable(ctx, key, max(start, stable), end)
		if err == nil && marker == noMarker {
			marker, err = m.searchStable(ctx, key, start, min(stable, end))
		}
		switch {
		case errors.Is(err, kerr.OffsetOutOfRange): // compaction has moved the start
			first, err := m.e.bound(ctx, key, m.e.adm.ListStartOffsets)
			if err != nil {
				return 0, err
			}
			start = max(start, first)
		case errors.Is(err, errUndecided):
			m.e.delays.set(m, err)
		default:
			return marker, err
		}
		if err := kconn.Pause(ctx, n); err != nil {
			return 0, err
		}
	}
}

// searchStable searches backwards, in growing windows, below the last stable offset.
func (m *markerLog) searchStable(ctx context.Context, key partitionKey, start, end int64) (marker int64, err error) {
	marker = noMarker
	for window := int64(markerTail); end > start && marker == noMarker && err == nil; window *= 16 {
		from := max(start, end-window)
		err = scan(ctx, m.e, m.client.cl, key, topiclog.ReadCommitted, from, end, func(v *recordbatch.View) error {
			return m.eachMarker(v, func(number int64) { marker = number })
		})
		end = from
	}
	return marker, err
}

// searchUnstable searches above the last stable offset, where brokers do not list aborted
// transactions. The next control batch of a marker's producer decides whether it is committed.
func (m *markerLog) searchUnstable(ctx context.Context, key partitionKey, start, end int64) (marker int64, err error) {
	marker = noMarker
	open := map[int64]int64{} // markers by producer ID
	err = scan(ctx, m.e, m.client.cl, key, topiclog.ReadRaw, start, end, func(v *recordbatch.View) error {
		if !v.Control() {
			return m.eachMarker(v, func(number int64) {
				if v.Transactional() {
					open[v.Producer.ID] = number
				} else {
					marker = number
				}
			})
		}
		return v.EachRecord(recordbatch.Decompressor(), func(_ int64, key, _ []byte) {
			var control kmsg.ControlRecordKey
			if number, ours := open[v.Producer.ID]; ours && control.ReadFrom(key) == nil {
				if control.Type == kmsg.ControlRecordKeyTypeCommit {
					marker = number
				}
				delete(open, v.Producer.ID)
			}
		})
	})
	if err == nil && len(open) > 0 {
		err = errUndecided
	}
	return marker, err
}

// eachMarker visits the lane's markers in a batch.
func (m *markerLog) eachMarker(v *recordbatch.View, visit func(number int64)) error {
	return v.EachRecord(recordbatch.Decompressor(), func(_ int64, key, value []byte) {
		if string(key) == m.lane && len(value) == 8 {
			visit(int64(min(binary.BigEndian.Uint64(value), math.MaxInt64)))
		}
	})
}

// fence returns an offset after every record that a partition has acknowledged. It writes a record
// with an empty key to learn it: a deposed leader can report an outdated end offset, but cannot get
// a write acknowledged.
func (m *markerLog) fence(ctx context.Context, key partitionKey) (int64, error) {
	if m.e.cfg.Embedded { // there is no other broker
		return m.e.bound(ctx, key, m.e.adm.ListEndOffsets)
	}
	defer m.e.delays.clear(m)
	b := &recordbatch.Builder{}
	b.Reset()
	b.Add(&router.EgressRecord{Key: []byte{}, Time: time.Now().UnixMilli()}, 0, math.MaxInt)
	b.Finish(nil, 0)
	for n, unknown := 1, 0; ; n++ {
		at, err := int64(0), error(kerr.LeaderNotAvailable)
		if t := m.e.known(key.topic); !t.has(key.id) {
			if err = kerr.UnknownTopicOrPartition; unknown >= unknownTries {
				err = m.e.unknown(key.topic)
			}
		} else if t.Leaders[key.id] >= 0 {
			b.Seal(recordbatch.NoProducer, -1)
			at, err = topiclog.ProduceOne(ctx, m.e.watch.Broker(m.client.cl, t.Leaders[key.id]), &t.Topic, key.id, b)
		}
		if err == nil {
			return at + 1, nil
		}
		if ctx.Err() != nil || kconn.IsAuth(err) || !kconn.Retriable(err) && n >= transactTries || unknown >= unknownTries {
			return 0, fmt.Errorf("find the end of %s[%d]: %w", key.topic, key.id, err)
		}
		m.e.delays.set(m, fmt.Errorf("cannot write to %s[%d]: %w", key.topic, key.id, err))
		if n == stuckTries {
			m.e.cfg.Log.Warn("recovery is waiting because no marker can be written", "lane", m.lane, "partition", key.id, "err", err)
		}
		if err := kconn.Pause(ctx, n); err != nil {
			return 0, err
		}
		if err := m.e.look(ctx); err == nil && m.e.lacks(key) {
			unknown++
		} else if err != nil && !kconn.Retriable(err) {
			return 0, err
		}
	}
}
