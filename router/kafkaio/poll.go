package kafkaio

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

const (
	// maxNames limits the interned header names. Topics typically use only a few.
	maxNames = 256
	// maxNameBytes is the longest name that is interned.
	maxNameBytes = 128
)

// reader decodes deliveries in place for Poll. The task owns it.
type reader struct {
	work     *delivery // the current delivery, or nil
	spent    *[]byte   // the response buffer that the last Poll finished
	part     int       // index in work.parts
	batch    int       // index in that part's batches
	open     bool      // walk has started that batch
	broken   bool      // a batch was unreadable, so Poll returns nothing more
	parked   []portion // fetched before their partitions were paused; one per partition
	walk     recordbatch.Iterator
	maxBytes int // of a record; 0 is unlimited
	codec    kgo.Decompressor
	plain    *recordbatch.Arena
	names    map[string]string
	fetch    router.Fetch // reused, like the fields below
	records  []router.Record
	headers  []router.Header
	seen     int // the most records in one Poll since forget
}

// Poll implements router.Ingress.
func (i *Ingress) Poll(limit int) *router.Fetch {
	if i.library != nil {
		return i.library.poll(limit)
	}
	r := &i.reader
	i.bypass.Put(r.spent)
	r.spent = nil
	if r.broken || !i.nextPart() {
		r.forget()
		return nil
	}
	part := &r.work.parts[r.part]
	end, err := r.read(part, limit)
	if err != nil {
		r.broken = true
		err = fmt.Errorf("read %s[%d]: %w", part.src.start.Topic, part.src.start.ID, err)
		i.failed <- err // sent at most once; Run returns it
		return nil
	}
	r.seen = max(r.seen, len(r.records))
	part.src.polled.Store(end.offset)
	next := part.src.start
	next.Offset, next.LeaderEpoch = end.offset, end.epoch
	r.fetch = router.Fetch{Partition: next.Partition, Topic: part.src.rule, Records: r.records, Next: next, HighWater: part.highWater}
	if r.batch == len(part.batches) {
		if part.end.offset >= part.src.limit() {
			i.finish()
		}
		if r.work.from == nil {
			i.refetch(part.src)
		}
		i.endPart()
	}
	return &r.fetch
}

// nextPart moves the reader to a part that is not paused, and reports whether there is one.
func (i *Ingress) nextPart() bool {
	r := &i.reader
	for r.work != nil || r.unpark(&i.mu) || i.take() {
		if r.open || !r.park(&i.mu) {
			return true
		}
		i.endPart()
		i.bypass.Put(r.spent)
		r.spent = nil
	}
	return false
}

func (i *Ingress) endPart() {
	r := &i.reader
	if r.part, r.batch = r.part+1, 0; r.part == len(r.work.parts) {
		i.giveBack()
	}
}

// take moves the next delivery to work, and lets its fetcher continue.
func (i *Ingress) take() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if len(i.queue) == 0 {
		return false
	}
	d := i.queue[0]
	i.queue = append(i.queue[:0], i.queue[1:]...)
	i.reader.work, i.reader.part, i.reader.batch = d, 0, 0
	token(d.from.taken)
	return true
}

// giveBack returns the delivery to its fetcher. Its record bytes stay valid until the next Poll.
func (i *Ingress) giveBack() {
	d := i.reader.work
	i.reader.spent = d.room
	d.clear()
	i.mu.Lock()
	if d.from != nil {
		d.from.spare = d
	}
	i.mu.Unlock()
	i.reader.work = nil
}

// read reads up to limit records of a part, and returns the next position. It stops early if
// decompressing the next batch would need the arena space that the returned records use.
func (r *reader) read(part *portion, limit int) (end mark, err error) {
	r.records, r.headers = r.records[:0], r.headers[:0]
	if !r.open {
		r.plain.Reset()
	}
	for r.batch < len(part.batches) {
		b := &part.batches[r.batch]
		if !r.open {
			if b.Codec() != kgo.CodecNone && len(r.records) > 0 && !r.plain.Fits(b.Records) {
				break
			}
			if err := r.begin(b); err != nil {
				return end, fmt.Errorf("batch at offset %d: %w", b.Base, err)
			}
		}
		if end, err = r.fill(b, limit); err != nil {
			return end, fmt.Errorf("batch at offset %d: %w", b.Base, err)
		}
		if r.open {
			break
		}
		r.batch++
		if len(r.records) == 0 {
			r.plain.Reset()
		}
		if len(r.records) >= limit {
			break
		}
	}
	return end, nil
}

// begin decompresses b and starts iterating over it.
func (r *reader) begin(b *held) (err error) {
	records := b.Records
	if b.Codec() != kgo.CodecNone {
		if records, err = r.plain.Decompress(r.codec, records, b.Codec()); err != nil {
			return err
		}
	}
	r.walk.Start(&b.View, records)
	r.open = true
	return nil
}

// fill reads from b until it ends or there are limit records, and returns the next position.
func (r *reader) fill(b *held, limit int) (mark, error) {
	for r.walk.Left > 0 && len(r.records) < limit {
		n := len(r.records)
		if n == cap(r.records) {
			r.records = append(r.records, router.Record{})
		}
		r.records = r.records[:n+1]
		record := &r.records[n]
		record.Headers = nil // the other fields are set below
		headers, err := r.walk.Next(record)
		if err != nil {
			return mark{}, err
		}
		if record.Offset < b.from || record.Offset >= b.to {
			r.records = r.records[:n]
			continue
		}
		size := len(record.Key) + len(record.Value)
		if len(headers) != 1 || headers[0] != 0 {
			more, err := r.head(record, headers)
			if err != nil {
				return mark{}, err
			}
			size += more
		}
		record.Oversized = r.maxBytes > 0 && size > r.maxBytes
	}
	if r.walk.Left > 0 {
		return mark{r.records[len(r.records)-1].Offset + 1, b.Epoch}, nil
	}
	r.open = false
	return b.end, nil
}

// head reads the headers of a record, and returns their size in bytes.
func (r *reader) head(record *router.Record, b []byte) (size int, err error) {
	count, k := recordbatch.VarintAt(b, 0, 32)
	if k < 0 || count < 0 || count > int64(len(b)) {
		return 0, recordbatch.ErrCorrupt
	}
	b = b[k:]
	from := len(r.headers)
	if from+int(count) > recordbatch.MaxHeaders {
		return 0, fmt.Errorf("the records exceed the limit of %d headers", recordbatch.MaxHeaders)
	}
	for range count {
		name, value, rest, ok := recordbatch.TakeHeader(b)
		if !ok {
			return 0, recordbatch.ErrCorrupt
		}
		b = rest
		r.headers = append(r.headers, router.Header{Key: r.name(name), Value: value})
		size += len(name) + len(value)
	}
	record.Headers = r.headers[from:len(r.headers):len(r.headers)]
	return size, nil
}

// name returns b as an interned string.
func (r *reader) name(b []byte) string {
	if s, ok := r.names[string(b)]; ok {
		return s
	}
	s := string(b)
	if len(r.names) < maxNames && len(s) <= maxNameBytes {
		r.names[s] = s
	}
	return s
}

// forget drops references to returned records, so that an idle ingress retains no fetch.
func (r *reader) forget() {
	if r.seen == 0 && r.walk.All == nil {
		return
	}
	clear(r.records[:min(r.seen+1, cap(r.records))]) // one more may have been read and skipped
	clear(r.headers[:cap(r.headers)])
	r.records, r.headers, r.fetch, r.walk, r.seen = r.records[:0], r.headers[:0], router.Fetch{}, recordbatch.Iterator{}, 0
	r.plain.Release()
}
