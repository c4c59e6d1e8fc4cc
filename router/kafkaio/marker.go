package kafkaio

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
)

const (
	// markerTopic holds the last published number of every lane of every job of a cluster.
	markerTopic = "weir-markers"
	// markerPartitions spreads lanes, so that one with an open transaction holds back few others' recovery. Lanes use
	// this many at most also when the topic is given more later, or they would lose their marker.
	markerPartitions = 16
	// markerSegmentBytes keeps what compaction has not reached yet small.
	markerSegmentBytes = "16777216"
	// embeddedMarkerBytes bounds the embedded broker's markers, by partition: some 800,000 epochs.
	embeddedMarkerBytes = "268435456"
	// markerTail is where the search for a marker begins, in offsets from the end: a busy lane's is near.
	markerTail = 1024
	// openWarning is how many looks at an open transaction of somebody else pass before it is said.
	openWarning = 12
)

// ensureMarkers learns of the marker topic and creates it when it is absent. One that was there before may only seem to be.
func (e *Egress) ensureMarkers(ctx context.Context, before bool) error {
	e.want(markerTopic)
	for n, looks := 1, 0; ; n++ {
		err := e.look(ctx)
		if known := e.known(markerTopic); err == nil && known != nil && known.missing == 0 {
			return nil
		}
		if err == nil && e.unsure(markerTopic) == nil {
			if err = e.createMarkers(ctx); before && isAuth(err) && looks < unknownTries { // a broker that has just started does not name it yet
				looks, err = looks+1, nil
			}
		}
		if err == nil {
			err = kerr.UnknownTopicOrPartition // its metadata spreads within milliseconds
		}
		if err := retry(ctx, n, err); err != nil {
			return fmt.Errorf("prepare topic %s: %w", markerTopic, err)
		}
	}
}

// createMarkers creates the marker topic. The embedded broker's compaction takes an open transaction's record for the last
// one and would drop the committed marker below it, so there old markers go by size instead.
func (e *Egress) createMarkers(ctx context.Context) error {
	if e.cfg.Embedded {
		return createTopic(ctx, e.adm, markerTopic, markerPartitions, settings(map[string]string{
			"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": embeddedMarkerBytes, "segment.bytes": markerSegmentBytes,
		}))
	}
	return createDurable(ctx, e.adm, markerTopic, markerPartitions, 1, markersInSync, settings(map[string]string{
		"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.1", "segment.bytes": markerSegmentBytes, SettingUnclean: "false",
	}))
}

// markersInSync is how many copies have a marker before it counts: one may always be away, or a broker that restarts would stop all
// exactly-once output of a cluster of two.
func markersInSync(replicas int) int { return min(journalInSync, max(1, replicas-1)) }

// settings are those of a topic as the client library takes them.
func settings(of map[string]string) map[string]*string {
	values := make(map[string]*string, len(of))
	for k, v := range of {
		values[k] = &v
	}
	return values
}

// examineMarkers says by what a marker topic may lose what vouches for output, or hold it back, each thing once: somebody else made it, or
// an earlier release, or there were fewer brokers then. It is called by who looks.
func (e *Egress) examineMarkers(configs []kadm.Config, replicas int) {
	if e.cfg.Embedded {
		return
	}
	weak := func(setting, value, want string) {
		if !slices.Contains(e.noted, setting) {
			e.noted = append(e.noted, setting)
			e.cfg.Log.Warn("markers may be lost, or output wait for a broker that is away: change this of their topic",
				"topic", markerTopic, "setting", setting, "value", value, "want", want)
		}
	}
	for _, c := range configs {
		if c.Key == "cleanup.policy" && c.MaybeValue() != "" && c.MaybeValue() != "compact" { // a lane that has no output for long has an old marker
			weak(c.Key, c.MaybeValue(), "compact")
		}
	}
	if possible := min(journalReplicas, len(e.cl.DiscoveredBrokers())); replicas < possible {
		weak("replicas", strconv.Itoa(replicas), strconv.Itoa(possible))
		return // the settings come after it: nothing can be written when more replicas have to be in sync than there are
	}
	if replicas < 2 { // no setting helps a lone broker
		return
	}
	for _, d := range demands {
		if d.setting == SettingInSync {
			d.least = markersInSync(replicas)
		} else if d.setting != SettingUnclean {
			continue
		}
		for _, c := range configs {
			if value := c.MaybeValue(); c.Key == d.setting && value != "" && !d.met(value) {
				weak(d.setting, value, d.value())
			}
		}
	}
}

// markerPartition is where the lane's marker lives when lanes use so many.
func (l *Lane) markerPartition(of int) partitionKey {
	h := fnv.New32a()
	h.Write([]byte(l.id)) // a hash never fails
	return partitionKey{markerTopic, int32(h.Sum32() % uint32(of))}
}

func (l *Lane) markerRecord(number uint64) router.EgressRecord {
	return router.EgressRecord{
		Topic: []byte(markerTopic), Key: []byte(l.id), Value: binary.BigEndian.AppendUint64(nil, number), Time: time.Now().UnixMilli(),
	}
}

// fence returns where a partition ends, behind everything that was acknowledged before. It writes a record there, with a key that no
// lane has: a broker that was deposed and does not know it would name an earlier end, but gets nothing acknowledged.
func (l *Lane) fence(ctx context.Context, key partitionKey) (int64, error) {
	if l.e.cfg.Embedded { // there is no other broker
		return l.bound(ctx, key, l.e.adm.ListEndOffsets)
	}
	b := &batch{}
	b.reset()
	b.add(&router.EgressRecord{Key: []byte{}, Time: time.Now().UnixMilli()}, 0, math.MaxInt)
	b.close(nil, 0)
	for n, unknown := 1, 0; ; n++ {
		at, err := int64(0), error(kerr.LeaderNotAvailable)
		if t := l.e.known(key.topic); !t.has(key.id) {
			if err = kerr.UnknownTopicOrPartition; unknown >= unknownTries {
				err = l.e.unknown(key.topic)
			}
		} else if t.leaders[key.id] >= 0 {
			b.seal(nobody, -1)
			at, err = produceOne(ctx, l.cl.Broker(int(t.leaders[key.id])), t, key.id, b)
		}
		if err == nil {
			return at + 1, nil
		}
		if ctx.Err() != nil || isAuth(err) || !heals(err) && n >= transactTries || unknown >= unknownTries {
			return 0, fmt.Errorf("find the end of %s[%d]: %w", key.topic, key.id, err)
		}
		if n == stuckTries {
			l.e.cfg.Log.Warn("recovery waits, since no marker can be written", "lane", l.id, "partition", key.id, "err", err)
		}
		if err := pause(ctx, n); err != nil {
			return 0, err
		}
		if err := l.e.look(ctx); err == nil && l.e.lacks(key) {
			unknown++
		} else if err != nil && !heals(err) {
			return 0, err
		}
	}
}

// marker is the last committed marker of the lane.
func (l *Lane) marker(ctx context.Context) (number uint64, found bool, err error) {
	return l.markerIn(ctx, l.markerPartition(l.marks))
}

// formerMarker looks also where markers of the lane were while the topic had fewer partitions: somebody else has made it, and given it more since. Any of
// them may be the last one, and what is in the partition that it has now may be from long ago.
func (l *Lane) formerMarker(ctx context.Context, number uint64, found bool) (uint64, bool, error) {
	looked := map[partitionKey]bool{l.markerPartition(l.marks): true}
	for of := l.marks - 1; of > 0; of-- {
		key := l.markerPartition(of)
		if looked[key] {
			continue
		}
		looked[key] = true
		one, there, err := l.markerIn(ctx, key)
		if err != nil {
			return 0, false, err
		}
		if there {
			number, found = max(number, one), true
		}
	}
	return number, found, nil
}

// markerIn is the last committed marker of the lane in a partition. The lane's own transactions are decided: initialise came before. Those
// of other lanes there are waited for, up to where it ended then.
func (l *Lane) markerIn(ctx context.Context, key partitionKey) (number uint64, found bool, err error) {
	end, err := l.fence(ctx, key)
	if err != nil {
		return 0, false, err
	}
	for n := 1; ; n++ {
		stable, err := l.bound(ctx, key, l.e.adm.ListCommittedOffsets)
		if err != nil {
			return 0, false, err
		}
		if stable >= end {
			break
		}
		if n == openWarning {
			l.e.cfg.Log.Warn("another lane's open transaction holds back recovery, until it ends or times out", "lane", l.id, "partition", key.id)
		}
		if err := pause(ctx, n); err != nil {
			return 0, false, err
		}
	}
	start, err := l.bound(ctx, key, l.e.adm.ListStartOffsets)
	if err != nil {
		return 0, false, err
	}
	d := kgo.DefaultDecompressor()
	for tail := int64(markerTail); end > start && !found; tail *= 16 {
		from := max(start, end-tail)
		err := scan(ctx, l.e, l.cl, key, from, end, func(v *batchView) error {
			return v.eachRecord(d, func(offset int64, k, value []byte) {
				if offset >= from && string(k) == l.id && len(value) == 8 {
					number, found = binary.BigEndian.Uint64(value), true
				}
			})
		})
		if errors.Is(err, kerr.OffsetOutOfRange) { // compaction moved the start
			if start, err = l.bound(ctx, key, l.e.adm.ListStartOffsets); err == nil {
				tail /= 16
				continue
			}
		}
		if err != nil {
			return 0, false, err
		}
		end = from
	}
	return number, found, nil
}

// bound is one end of a partition's log, as list tells it.
func (l *Lane) bound(ctx context.Context, key partitionKey, list func(context.Context, ...string) (kadm.ListedOffsets, error)) (int64, error) {
	for n, unknown := 1, 0; ; n++ {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		offsets, err := list(limited, key.topic)
		cancel()
		o, ok := offsets.Lookup(key.topic, key.id)
		switch {
		case ok && o.Err == nil: // err is of other partitions, of which one may have no leader
			return o.Offset, nil
		case ok:
			err = o.Err
		case err == nil:
			err = kerr.UnknownTopicOrPartition
		}
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			unknown++
		}
		if unknown < unknownTries {
			err = retry(ctx, n, err)
		}
		if err != nil {
			return 0, fmt.Errorf("ask for offsets of %s[%d]: %w", key.topic, key.id, err)
		}
	}
}
