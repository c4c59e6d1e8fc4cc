package kafkaio

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// delivery is what one fetch brought: for each partition the batches that are to be read, as views of the answer.
type delivery struct {
	from    *fetcher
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
	batchView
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
	hidden := newAborts(p.AbortedTransactions)
	part := portion{src: src, first: len(d.batches), end: src.at, highWater: p.HighWatermark}
	if p.LastStableOffset >= 0 {
		part.highWater = p.LastStableOffset
	}
	limit := src.limit()
	for b := p.RecordBatches; len(b) > 0 && part.end.offset < limit; {
		var v batchView
		n, err := parseBatch(b, &v)
		if err != nil {
			return err
		}
		if n == 0 {
			break // cut off: it comes whole when it is the first
		}
		b = b[n:]
		hide := hidden.hides(&v)
		if v.next <= part.end.offset {
			continue // a broker may begin before the offset that was asked for
		}
		from := part.end.offset
		part.end = mark{min(v.next, limit), v.epoch}
		if hide = hide || v.base >= limit; hide {
			if len(d.batches) > part.first {
				d.batches[len(d.batches)-1].end = part.end
				continue
			}
			v.count, v.records, v.attributes = 0, nil, 0
		}
		d.batches = append(d.batches, held{v, from, limit, part.end})
	}
	if len(d.batches) > part.first {
		d.parts = append(d.parts, part)
	}
	return nil
}

// close moves partitions to their end of which nothing is left up to there, because it was compacted away. That is known
// from an answer without a single batch only: a full one leaves partitions out. Nor does it say anything of records in tiered
// storage (KIP-405), which a broker leaves out while they are slow to come or a quota holds them back.
func (f *fetcher) close(ctx context.Context, d *delivery, resp *kmsg.FetchResponse, asked []ask) {
	var empty []ask
	var stable []int64
	last := 0
	for t := range resp.Topics {
		for n := range resp.Topics[t].Partitions {
			p := &resp.Topics[t].Partitions[n]
			if last = find(asked, last, &resp.Topics[t], p.Partition); p.ErrorCode == 0 && p.LastStableOffset >= asked[last].src.limit() {
				empty, stable = append(empty, asked[last]), append(stable, p.LastStableOffset)
			}
		}
	}
	if len(empty) == 0 {
		return
	}
	starts := f.localStarts(ctx, empty)
	for n, a := range empty {
		if start, known := starts[a.src.key()]; !known || a.src.at.offset < start {
			continue
		}
		end := mark{a.src.limit(), a.src.at.epoch}
		d.parts = append(d.parts, portion{src: a.src, first: len(d.batches), end: end, highWater: stable[n]})
		d.batches = append(d.batches, held{from: a.src.at.offset, to: end.offset, end: end})
	}
}

// earliestLocal is the protocol's name of the first offset that a leader has on its own disks.
const earliestLocal = -4

// localStarts asks for those of some partitions. One without an answer is left out: the next empty fetch asks again.
func (f *fetcher) localStarts(ctx context.Context, asked []ask) map[partitionKey]int64 {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	for _, a := range asked {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = a.src.start.ID, a.epoch, earliestLocal
		last := len(req.Topics) - 1
		if last < 0 || req.Topics[last].Topic != a.src.start.Topic {
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = a.src.start.Topic
			req.Topics = append(req.Topics, t)
			last++
		}
		req.Topics[last].Partitions = append(req.Topics[last].Partitions, p)
	}
	resp, err := request[*kmsg.ListOffsetsResponse](ctx, f.in.cl.Broker(int(f.node)), req)
	if err != nil {
		return nil
	}
	starts := map[partitionKey]int64{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch kerr.ErrorForCode(p.ErrorCode) {
			case nil:
				starts[partitionKey{t.Topic, p.Partition}] = p.Offset
			case kerr.UnsupportedVersion: // it is older than tiered storage
				starts[partitionKey{t.Topic, p.Partition}] = 0
			}
		}
	}
	return starts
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
