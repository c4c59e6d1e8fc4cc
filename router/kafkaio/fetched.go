package kafkaio

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// delivery is what one fetch brought: for each partition the batches that are to be read, as views of the answer.
type delivery struct {
	from    *fetcher // nil if the batches were parked
	parts   []portion
	batches []held
	room    *[]byte // of the answer
}

// portion is what a delivery has of one source.
type portion struct {
	src       *source
	batches   []held
	first     int // index into delivery.batches, while those grow
	end       mark
	highWater int64 // the last stable offset: read_committed sees nothing behind it
}

// held is a batch to be read.
type held struct {
	recordbatch.View
	from int64 // offsets before it have been read before
	to   int64 // offsets from it on are not read
	end  mark  // where the next batch begins: what is hidden in between is moved past
}

// blank is an empty delivery.
func (f *fetcher) blank() *delivery {
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	d := f.spare
	if f.spare = nil; d == nil {
		d = &delivery{from: f}
	}
	return d
}

// clear takes every view out of d, and keeps its lists.
func (d *delivery) clear() {
	clear(d.parts)
	clear(d.batches)
	d.parts, d.batches, d.room = d.parts[:0], d.batches[:0], nil
}

// add takes the batches of one partition, which may be none. Nothing of it changes the source.
func (d *delivery) add(src *source, p *kmsg.FetchResponseTopicPartition) error {
	hidden := recordbatch.NewAborts(p.AbortedTransactions)
	part := portion{src: src, first: len(d.batches), end: src.at, highWater: readableEnd(p)}
	limit := src.limit()
	for b := p.RecordBatches; len(b) > 0 && part.end.offset < limit; {
		var v recordbatch.View
		n, err := recordbatch.Parse(b, &v)
		if err != nil {
			return err
		}
		if n == 0 {
			break // cut off: it comes whole when it is the first
		}
		b = b[n:]
		hide := hidden.Hides(&v)
		if v.Next <= part.end.offset {
			continue // a broker may begin before the offset that was asked for
		}
		from := part.end.offset
		part.end = mark{min(v.Next, limit), v.Epoch}
		if hide = hide || v.Base >= limit; hide {
			if len(d.batches) > part.first {
				d.batches[len(d.batches)-1].end = part.end
				continue
			}
			v.Count, v.Records, v.Attributes = 0, nil, 0
		}
		d.batches = append(d.batches, held{v, from, limit, part.end})
	}
	if len(d.batches) > part.first {
		src.startTime.CompareAndSwap(0, d.batches[part.first].MaxTime())
		d.parts = append(d.parts, part)
	}
	return nil
}

// skipCompacted handles a response without any batch. Bounded partitions that should have had
// records are retried, and moved to their end only if compaction has removed those records.
func (f *fetcher) skipCompacted(ctx context.Context, d *delivery, resp *kmsg.FetchResponse, asked []ask) {
	last := 0
	for t := range resp.Topics {
		for _, p := range resp.Topics[t].Partitions {
			last = find(asked, last, &resp.Topics[t], p.Partition)
			src := asked[last].src
			if p.ErrorCode != 0 || p.LastStableOffset < src.limit() {
				continue
			}
			if !src.empty.add(src.at.offset, resp.ThrottleMillis > 0) || !topiclog.CompactedAway(ctx, f.in.adm, src.start.Topic, src.start.ID, src.at.offset) {
				f.stumble(&asked[last], topiclog.ErrEmptyFetch)
				continue
			}
			end := mark{src.limit(), src.at.epoch}
			d.parts = append(d.parts, portion{src: src, first: len(d.batches), end: end, highWater: p.LastStableOffset})
			d.batches = append(d.batches, held{from: src.at.offset, to: end.offset, end: end})
		}
	}
}

// seal is called when no partition follows.
func (d *delivery) seal() {
	for n := range d.parts {
		p := &d.parts[n]
		last := len(d.batches)
		if n+1 < len(d.parts) {
			last = d.parts[n+1].first
		}
		p.batches = d.batches[p.first:last]
	}
}
