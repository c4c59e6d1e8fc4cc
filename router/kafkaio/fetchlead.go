package kafkaio

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// lead assigns each started partition to its leader's fetcher, and reports whether all have one.
func (i *Ingress) lead(topics map[string]kconn.TopicMetadata) (all bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	all = true
	for key, src := range i.sources {
		t, ok := topics[key.topic]
		if i.finder.resume[key] || !ok || t.Err != nil || int(key.id) >= len(t.Leaders) {
			continue
		}
		src.leaderless = t.Leaders[key.id] < 0
		if i.library != nil { // franz-go finds leaders itself
			i.library.add(src)
			continue
		}
		i.assign(src, t.Leaders[key.id], t.Epochs[key.id])
		all = all && src.leader >= 0
	}
	return all
}

// follow applies a broker's leader hint if its epoch is newer, and reports whether it did.
func (i *Ingress) follow(src *source, leader, epoch int32) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if epoch <= src.epoch {
		return false
	}
	i.assign(src, leader, epoch)
	return true
}

// assign moves a source to its leader's fetcher, unless epoch is stale. The caller holds mu.
func (i *Ingress) assign(src *source, leader, epoch int32) {
	if epoch < src.epoch {
		return
	}
	if epoch == src.epoch && leader == src.leader {
		return
	}
	if epoch > src.epoch {
		// Within one epoch, the check could only find the log's end, which a fetch checks too.
		src.epoch, src.unproved = epoch, src.at.epoch >= 0 && src.at.epoch != epoch && !i.cfg.ignoreEpochs
	}
	src.failures, src.until = 0, time.Time{}
	if leader != src.leader {
		if old := i.fetchers[src.leader]; old != nil {
			old.sources = slices.DeleteFunc(old.sources, func(s *source) bool { return s == src })
		}
		if src.leader = leader; leader >= 0 {
			i.fetcher(leader).insert(src)
		}
	}
	if f := i.fetchers[leader]; f != nil && !src.busy {
		f.nudge()
	}
}

// fetcher returns a broker's fetcher, starting it if needed. The caller holds mu.
func (i *Ingress) fetcher(node int32) *fetcher {
	f := i.fetchers[node]
	if f == nil {
		f = &fetcher{in: i, node: node, wake: make(chan struct{}, 1), taken: make(chan struct{}, 1)}
		i.fetchers[node] = f
		i.spawn(f.run)
	}
	return f
}

// prove detects log truncation (KIP-320) by asking the leader where the last record's epoch ends.
// After an unclean election, continuing at the old offset could silently skip records.
func (f *fetcher) prove(ctx, asking context.Context, r *round) error {
	resp, err := send[*kmsg.OffsetForLeaderEpochResponse](asking, f, composeProof(r.asked))
	// kgo does not export the error for a broker that lacks this request.
	if err != nil && strings.Contains(err.Error(), "broker is too old") {
		for _, a := range r.asked {
			f.accept(a)
		}
		err = nil
	}
	if err != nil || resp == nil {
		f.release(r, nil)
		return f.trouble(ctx, err)
	}
	f.failures = 0
	err = f.proved(ctx, resp, r.asked)
	f.release(r, nil)
	return err
}

func composeProof(asked []ask) *kmsg.OffsetForLeaderEpochRequest {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	for _, a := range asked {
		p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.LeaderEpoch = a.src.start.ID, a.epoch, a.src.at.epoch
		last := len(req.Topics) - 1
		if last < 0 || req.Topics[last].Topic != a.src.start.Topic {
			t := kmsg.NewOffsetForLeaderEpochRequestTopic()
			t.Topic = a.src.start.Topic
			req.Topics = append(req.Topics, t)
			last++
		}
		req.Topics[last].Partitions = append(req.Topics[last].Partitions, p)
	}
	return req
}

// proved handles the response. A negative end means that the leader does not know the epoch, which
// never happens if its log held that epoch. The fetch then checks the offset's range instead.
func (f *fetcher) proved(ctx context.Context, resp *kmsg.OffsetForLeaderEpochResponse, asked []ask) error {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			n := slices.IndexFunc(asked, func(a ask) bool { return a.src.start.Topic == t.Topic && a.src.start.ID == p.Partition })
			if n < 0 {
				continue
			}
			src := asked[n].src
			err := kerr.ErrorForCode(p.ErrorCode)
			switch {
			case err == nil && p.EndOffset >= 0 && p.EndOffset < src.at.offset:
				return f.in.truncated(ctx, src, divergedAt(p.EndOffset, src.at.epoch))
			case err == nil, p.ErrorCode == kerr.UnsupportedVersion.Code:
				f.accept(asked[n])
			case kconn.IsAuth(err) || !kerr.IsRetriable(err):
				return fmt.Errorf("fetch the end offset of leader epoch %d in %s[%d]: %w", src.at.epoch, t.Topic, p.Partition, kconn.AuthError(err))
			default:
				f.stumble(&asked[n], err)
			}
		}
	}
	return nil
}

// accept ends the check of a source, unless its leader has changed again.
func (f *fetcher) accept(a ask) {
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	a.src.unproved, a.src.failures = a.src.epoch != a.epoch, 0
}

func divergedAt(offset int64, epoch int32) error {
	return fmt.Errorf("the log diverges at offset %d: the new leader is missing records of leader epoch %d "+
		"(if a Kafka-compatible service reports this wrongly, start Weir with --kafka-ignore-leader-epochs)", offset, epoch)
}
