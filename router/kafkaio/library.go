package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

const (
	// leastBatchLimit and mostBatchLimit are the range of batch limits that franz-go accepts, in
	// bytes. The largest must fit in a request.
	leastBatchLimit, mostBatchLimit = 512, 64 << 20
	// runPieces is how many runs a refused run is split into. That isolates one record among
	// millions within transactTries.
	runPieces = 16
	// cutTime is how long runs stay short after one was too large. Each costs a round trip, and by
	// then the egress may know the topic's limit.
	cutTime = time.Minute
	// stuckTime is how long a run may wait before that is logged. It matches stuckTries.
	stuckTime = 4 * time.Second
)

// errRunRefused reports a rejected run that may succeed if it is split or gets new timestamps.
var errRunRefused = errors.New("the broker rejected a group of records")

// libraryOptions make franz-go's consumer and producer find new leaders as fast as discovery.
func libraryOptions() []kgo.Opt {
	return []kgo.Opt{kgo.MetadataMinAge(lookInterval), kgo.MetadataMaxAge(router.DiscoveryInterval)}
}

// newLibraryProducer returns a producer for e's topics. All use the first configured codec.
func (e *Egress) newLibraryProducer(more ...kgo.Opt) (*kgo.Client, error) {
	codec := kgo.NoCompression()
	for _, t := range slices.Backward(e.cfg.Topics) {
		// OpenEgress has validated the name.
		if named, _ := recordbatch.ParseCodec(t.Compression); named != kgo.NoCompression() {
			codec = named
		}
	}
	limit := func(topic string) int32 {
		if t := e.known(topic); t != nil {
			return int32(min(max(t.maxBytes, leastBatchLimit), mostBatchLimit))
		}
		return defaultMaxBytes
	}
	return kgo.NewClient(slices.Concat(e.opts, libraryOptions(), more, []kgo.Opt{
		kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytesFn(limit), kgo.UnknownTopicRetries(unknownTries),
		kgo.ManualFlushing(), kgo.WithHooks(batching{}),
		kgo.MaxBufferedRecords(math.MaxInt32), // they are in the caller's memory anyway
	})...)
}

// libraryRecords converts encoded records for franz-go without copying keys or values. place picks
// each partition. It waits for an unknown topic, and eventually refuses the record.
func (e *Egress) libraryRecords(ctx context.Context, encoded [][]byte, place func(*topic, *router.EgressRecord) int32) ([]*kgo.Record, error) {
	var records []*kgo.Record
	for _, b := range encoded {
		for r, err := range router.EgressRecords(b) {
			if err != nil {
				return nil, err
			}
			t, err := e.destination(ctx, r, len(records))
			if err != nil {
				return nil, err
			}
			records = append(records, libraryRecord(r, place(t, r)))
		}
	}
	return records, nil
}

func libraryRecord(r *router.EgressRecord, partition int32) *kgo.Record {
	k := &kgo.Record{Topic: string(r.Topic), Partition: partition, Key: r.Key, Value: r.Value, Timestamp: time.UnixMilli(r.Time)}
	for name, value := range router.Headers(r.Ext) {
		k.Headers = append(k.Headers, kgo.RecordHeader{Key: string(name), Value: value})
	}
	return k
}

// libraryWriter wraps a franz-go producer. After any error it is replaced, to drop stale state.
type libraryWriter struct {
	cl       *kgo.Client // nil if closed
	log      *slog.Logger
	delays   *delays
	runBytes int       // limit of a run, for cutTime after one was too large
	cut      time.Time // when one was last too large
	caution
}

// caution is what earlier attempts at the same records have shown. franz-go neither splits a
// refused batch nor names the bad record. So records are written in runs, which shrink from the
// refused one on, until they are accepted or one record is left.
type caution struct {
	runs  []int    // lengths of the first runs
	step  int      // length of later runs; 0 means all remaining records
	dated []string // topics whose records get the current time; see recordbatch.Builder.HandleResponse
}

// write returns when all records are acknowledged, or with the first error, and the record if it is
// permanently refused. After an error the client is closed and no longer reads the records.
func (w *libraryWriter) write(ctx context.Context, records []*kgo.Record) (*kgo.Record, error) {
	for n := 0; len(records) > 0; n++ {
		if n == len(w.runs) {
			w.runs = append(w.runs, w.nextRun(records))
		}
		run := records[:min(w.runs[n], len(records))]
		records = records[len(run):]
		topic, err := w.flush(ctx, run)
		if err == nil {
			continue
		}
		w.close()
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case refused(err) && len(run) == 1 && w.step > 0: // on the first try, the client's limit may be stale
			w.cut = time.Time{} // the record was at fault, not the batch size
			return run[0], err
		case refused(err):
			if tooLarge(err) && len(run) > 1 {
				w.runBytes, w.cut = payloadBytes(run...)/runPieces, time.Now()
			}
			w.runs, w.step = w.runs[:n], (len(run)+runPieces-1)/runPieces
			return nil, fmt.Errorf("%w: %v", errRunRefused, err) // not wrapped, so that it never counts as permanent
		case errors.Is(err, kerr.InvalidTimestamp):
			if !slices.Contains(w.dated, topic) {
				w.dated = append(w.dated, topic)
			}
			return nil, fmt.Errorf("%w: %v", errRunRefused, err)
		}
		return nil, fmt.Errorf("produce: %w", err)
	}
	return nil, nil
}

// nextRun returns how many records to write together, at least 1.
func (w *libraryWriter) nextRun(records []*kgo.Record) int {
	most := min(cmp.Or(w.step, len(records)), len(records))
	if time.Since(w.cut) > cutTime {
		return most
	}
	size := 0
	for n, k := range records[:most] {
		if size += payloadBytes(k); size > w.runBytes {
			return max(n, 1)
		}
	}
	return most
}

// payloadBytes is the size of the keys, values and headers of records.
func payloadBytes(records ...*kgo.Record) int {
	size := 0
	for _, k := range records {
		size += len(k.Key) + len(k.Value)
		for _, h := range k.Headers {
			size += len(h.Key) + len(h.Value)
		}
	}
	return size
}

// flush writes one run, and returns the first failure, with its record's topic if any. It flushes
// only after franz-go has batched every record. A failed batch fails the batches queued after it,
// but a record that was added later would overtake them.
func (w *libraryWriter) flush(ctx context.Context, run []*kgo.Record) (string, error) {
	type failure struct {
		topic string
		err   error
	}
	var batched, over, attending sync.WaitGroup
	failures, answered, returned := make(chan failure, len(run)), make([]atomic.Bool, len(run)), make(chan struct{})
	attending.Go(func() { w.attend(ctx, run, answered, returned) })
	defer attending.Wait()
	defer close(returned)
	for n, k := range run {
		if slices.Contains(w.dated, k.Topic) {
			k.Timestamp = time.Now()
		}
		batched.Add(1)
		over.Add(1)
		inBatch := sync.OnceFunc(batched.Done)
		w.cl.Produce(context.WithValue(ctx, batching{}, inBatch), k, func(_ *kgo.Record, err error) {
			if err != nil {
				failures <- failure{k.Topic, err}
			}
			answered[n].Store(true)
			inBatch()
			over.Done()
		})
	}
	if batched.Wait(); len(failures) == 0 {
		if err := w.cl.Flush(ctx); err != nil {
			return "", err
		}
		over.Wait()
	}
	if len(failures) > 0 {
		first := <-failures
		return first.topic, first.err
	}
	return "", nil
}

// attend logs a stalled flush and handles cancellation, because franz-go retries forever silently.
func (w *libraryWriter) attend(ctx context.Context, run []*kgo.Record, answered []atomic.Bool, returned <-chan struct{}) {
	stuck := time.After(stuckTime)
	for {
		select {
		case <-stuck:
			for n, k := range run {
				if !answered[n].Load() {
					w.log.Warn("records are waiting for a partition", "topic", k.Topic)
					defer w.log.Info("writes to the topic resumed", "topic", k.Topic)
					w.delays.set(w, fmt.Errorf("records for topic %s are not acknowledged", k.Topic))
					defer w.delays.clear(w)
					break
				}
			}
		case <-ctx.Done():
			w.cl.Close() // the only way to stop waiting for a batch that may be in the log
			return
		case <-returned:
			return
		}
	}
}

// batching is the key, in a record's context, of the callback for when the record is batched.
type batching struct{}

// OnProduceRecordPartitioned is the client hook that calls it.
func (batching) OnProduceRecordPartitioned(k *kgo.Record, _ int32) {
	k.Context.Value(batching{}).(func())()
}

func (w *libraryWriter) close() {
	if w.cl != nil {
		w.cl.Close()
		w.cl = nil
	}
}
