package kafkaio

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// cookie lets recovery find which partitions of an outbox were committed, because a crash of the
// embedded broker can tear a commit. The producer's records after Ends belong to outboxes with a
// number above Published.
type cookie struct {
	Producer  int64              `json:"producer"`
	Published uint64             `json:"published"`
	Ends      map[string][]int64 `json:"ends"` // by topic, by partition
}

// errTorn reports a log that no torn commit can explain. Recovery fails instead of guessing.
var errTorn = errors.New("the committed records match no pending outbox")

// bake encodes the cookie for the next outbox.
func (l *Lane) bake() {
	if !l.e.cfg.Embedded {
		return
	}
	c := cookie{Producer: l.who.ID, Published: l.done, Ends: map[string][]int64{}}
	for key, end := range l.ends {
		ends := c.Ends[key.topic]
		for len(ends) <= int(key.id) {
			ends = append(ends, 0)
		}
		ends[key.id] = end
		c.Ends[key.topic] = ends
	}
	b, err := json.Marshal(c)
	if err != nil {
		panic(fmt.Sprintf("kafkaio: cookie %+v: %v", c, err))
	}
	l.mu.Lock()
	l.cookie = b
	l.mu.Unlock()
}

// remember records the end offsets of the lane's topics. The lane must have no write in flight.
func (l *Lane) remember(ctx context.Context) error {
	if !l.e.cfg.Embedded {
		l.markers.committed(l.done)
		return nil
	}
	l.ends = map[partitionKey]int64{}
	if m := l.e.topics.Load(); m != nil {
		for name, t := range m.byName {
			for p := range t.Leaders {
				key := partitionKey{name, int32(p)}
				end, err := l.e.bound(ctx, key, l.e.adm.ListEndOffsets)
				if err != nil {
					return err
				}
				l.ends[key] = end
			}
		}
	}
	l.bake()
	return nil
}

// passed advances a partition's end offset past an appended batch.
func (l *Lane) passed(key partitionKey, base int64, count int32) {
	if l.e.cfg.Embedded {
		l.ends[key] = max(l.ends[key], base+int64(count))
	}
}

// sweep writes an abort record to every partition that the lane may have written to. A killed
// broker forgets open transactions without logging that. Consumers would then treat the producer's
// next commit as an abort, and the next restart would treat the forgotten records as committed.
func (l *Lane) sweep(ctx context.Context, pending []router.Pending) error {
	if !l.e.cfg.Embedded {
		return nil
	}
	if err := l.e.lookAtAll(ctx); err != nil {
		return err
	}
	for _, p := range pending {
		if _, err := l.count(ctx, p); err != nil { // loads the metadata of their topics
			return err
		}
	}
	var keys []partitionKey
	for name, t := range l.e.topics.Load().byName {
		for p := range t.Leaders {
			keys = append(keys, partitionKey{name, int32(p)})
		}
	}
	if err := l.addPartitions(ctx, keys); err != nil {
		return err
	}
	return l.end(ctx, false)
}

// mend finds which partitions of the pending outboxes are committed. No transaction may be open.
func (l *Lane) mend(ctx context.Context, baked []byte, pending []router.Pending) error {
	l.there = nil
	if !l.e.cfg.Embedded {
		return nil
	}
	if l.ends == nil {
		l.ends = map[partitionKey]int64{}
	}
	if len(pending) == 0 {
		return nil
	}
	var c cookie
	if err := json.Unmarshal(baked, &c); err != nil {
		return fmt.Errorf("cookie of lane %s: %w", l.id, err)
	}
	l.there = map[uint64]map[partitionKey]bool{}
	counts := make([]map[partitionKey]int64, len(pending))
	touched := map[partitionKey]bool{}
	for n, p := range pending {
		l.there[p.Number] = map[partitionKey]bool{}
		var err error
		if counts[n], err = l.count(ctx, p); err != nil {
			return err
		}
		for key := range counts[n] {
			touched[key] = true
		}
	}
	for key := range touched {
		committed, err := l.committed(ctx, key, &c)
		if err != nil {
			return err
		}
		for n, p := range pending {
			size := counts[n][key]
			switch {
			case size == 0:
			case p.Number <= c.Published:
				l.there[p.Number][key] = true
			case committed >= size:
				l.there[p.Number][key] = true
				committed -= size
			case committed > 0:
				return fmt.Errorf("%w: %s[%d] holds %d of the %d records of outbox %d", errTorn, key.topic, key.id, committed, size, p.Number)
			}
		}
		if committed > 0 {
			return fmt.Errorf("%w: %s[%d] holds %d more records than are pending", errTorn, key.topic, key.id, committed)
		}
	}
	for n, p := range pending {
		for key := range counts[n] {
			if !l.there[p.Number][key] {
				l.there[p.Number][partitionKey{}] = false // marks it as torn or absent
			}
		}
	}
	return nil
}

// torn reports whether mend found part of an outbox missing.
func (l *Lane) torn(number uint64) bool {
	_, part := l.there[number][partitionKey{}]
	return part
}

// count returns the number of an outbox's records in each partition.
func (l *Lane) count(ctx context.Context, p router.Pending) (map[partitionKey]int64, error) {
	counts := map[partitionKey]int64{}
	for _, b := range p.Outbox {
		for r, err := range router.EgressRecords(b) {
			if err != nil {
				return nil, err
			}
			t, err := l.e.topic(ctx, r.Topic)
			if err != nil {
				return nil, fmt.Errorf("topic %s: %w", r.Topic, err)
			}
			counts[partitionKey{t.Name, l.partition(t, r, p.Number)}]++
		}
	}
	return counts, nil
}

// committed counts the records that the lane has committed to a partition since the cookie. It
// includes the current producer ID, which differs if the epochs have run out since.
func (l *Lane) committed(ctx context.Context, key partitionKey, c *cookie) (int64, error) {
	end, err := l.e.bound(ctx, key, l.e.adm.ListCommittedOffsets)
	if err != nil {
		return 0, err
	}
	start, err := l.e.bound(ctx, key, l.e.adm.ListStartOffsets)
	if err != nil {
		return 0, err
	}
	from := int64(0)
	if ends := c.Ends[key.topic]; int(key.id) < len(ends) {
		from = ends[key.id]
	}
	n := int64(0)
	err = scan(ctx, l.e, l.cl, key, topiclog.ReadCommitted, max(from, start), end, func(v *recordbatch.View) error {
		if v.Producer.ID == c.Producer || v.Producer.ID == l.who.ID {
			n += int64(v.Count)
		}
		return nil
	})
	return n, err
}

// lookAtAll adds every topic that AnyTopic permits to the cached metadata, because an earlier
// holder of a lane may have written to any of them.
func (e *Egress) lookAtAll(ctx context.Context) error {
	if !e.cfg.AnyTopic {
		return nil
	}
	all, err := kconn.Metadata(ctx, e.cl, nil)
	if err != nil {
		return err
	}
	for name := range all {
		if !e.reserved(name) {
			e.want(name)
		}
	}
	return e.look(ctx)
}
