package kafkaio

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// delivery is the result of one fetch: each partition's batches, as views into the response.
type delivery struct {
	from    *fetcher // nil if the batches were parked
	parts   []portion
	batches []held
	room    *[]byte // the response buffer
}

// portion is one partition's part of a delivery.
type portion struct {
	src       *source
	batches   []held
	first     int // index into delivery.batches, which may still be reallocated
	end       mark
	highWater int64 // the last stable offset, where read_committed stops
}

// held is a batch to be read.
type held struct {
	recordbatch.View
	from int64 // earlier offsets have been read already
	to   int64 // exclusive end of the offsets to read
	end  mark  // start of the next batch, past any control or aborted batches
}

func (f *fetcher) blank() *delivery {
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	d := f.spare
	if f.spare = nil; d == nil {
		d = &delivery{from: f}
	}
	return d
}

// clear drops d's references to the response, and keeps its slices for reuse.
func (d *delivery) clear() {
	clear(d.parts)
	clear(d.batches)
	d.parts, d.batches, d.room = d.parts[:0], d.batches[:0], nil
}

// add appends the batches of one partition, if any. It does not advance the source.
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
			break // truncated; it arrives whole as the first batch of the next fetch
		}
		b = b[n:]
		hide := hidden.Hides(&v)
		if v.Next <= part.end.offset {
			continue // a response may start before the requested offset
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

// reaches returns the offset of a source after the last add, which must have been for that source.
func (d *delivery) reaches(src *source) int64 {
	if n := len(d.parts); n > 0 && d.parts[n-1].src == src {
		return d.parts[n-1].end.offset
	}
	return src.at.offset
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

// seal sets each portion's batches. Call it after the last add.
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
