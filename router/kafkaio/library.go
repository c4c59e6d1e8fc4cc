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
	// leastBatchLimit and mostBatchLimit are the sizes that the client library takes as the limit of a batch, in bytes: the largest has to
	// fit into a request.
	leastBatchLimit, mostBatchLimit = 512, 64 << 20
	// runPieces is how many runs a refused one is cut into: one record of millions is found within transactTries.
	runPieces = 16
	// cutTime is how long runs stay short after one was too large. They cost a round trip each, and by then the egress may know the topic's limit.
	cutTime = time.Minute
	// stuckTime is how long a run is waited for before that is said: as long as stuckTries take.
	stuckTime = 4 * time.Second
)

// errRunRefused reports records that are refused as they were written, and are to be written otherwise.
var errRunRefused = errors.New("the broker rejected a group of records")

// libraryOptions are those of every client whose consumer or producer is used: it finds a new leader as soon as discovery does.
func libraryOptions() []kgo.Opt {
	return []kgo.Opt{kgo.MetadataMinAge(lookInterval), kgo.MetadataMaxAge(router.DiscoveryInterval)}
}

// newLibraryProducer makes a client that produces to the topics of e. It has one codec for all of them: the first that one names.
func (e *Egress) newLibraryProducer(more ...kgo.Opt) (*kgo.Client, error) {
	codec := kgo.NoCompression()
	for _, t := range slices.Backward(e.cfg.Topics) {
		if named, _ := recordbatch.ParseCodec(t.Compression); named != kgo.NoCompression() { // OpenEgress has checked the name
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

// libraryRecords are encoded records as the client library takes them, with views of their keys and values. place gives each its
// partition. Topics that are unknown are waited for, and then refused.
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

// libraryWriter is the client library's producer, for as long as nothing goes wrong: after an error there is a new one, which knows
// nothing that may be out of date.
type libraryWriter struct {
	cl       *kgo.Client // nil: there is none
	log      *slog.Logger
	delays   *delays
	runBytes int       // of a run, for cutTime after one was too large
	cut      time.Time // when that was
	caution
}

// caution is what earlier tries of the same records have taught. The library neither splits a batch that is refused, nor says for which
// record it is: so they are written in runs, which get shorter from the refused one on, until they are taken or one record is left.
type caution struct {
	runs  []int    // lengths of the first
	step  int      // length of the others; 0: all that is left
	dated []string // topics whose records get the present time: see recordbatch.Builder.HandleResponse
}

// write returns when all records are acknowledged, or with the first error. With an error comes the record, when that one is refused for
// good. The client is closed then, and reads none of them any more.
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
		case refused(err) && len(run) == 1 && w.step > 0: // else it may have been the client's old limit
			w.cut = time.Time{} // it was this record, and says nothing of batches
			return run[0], err
		case refused(err):
			if tooLarge(err) && len(run) > 1 {
				w.runBytes, w.cut = payloadBytes(run...)/runPieces, time.Now()
			}
			w.runs, w.step = w.runs[:n], (len(run)+runPieces-1)/runPieces
			return nil, fmt.Errorf("%w: %v", errRunRefused, err) // not wrapped: no caller may take it for the last word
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

// nextRun is how many of the records are written together: one at least.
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

// flush is one run, and nil when every record of it is acknowledged; else the first failure, and the topic if it is a record's. The library is
// told to send when it has put all of them into batches: with a batch that fails it gives up those that it has behind it, but a record that
// comes later would overtake them.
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

// attend stays beside flush until that has returned, since the library tries again for ever, and tells neither that nor why.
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
			w.cl.Close() // nothing else ends the wait for a batch that may be in the log
			return
		case <-returned:
			return
		}
	}
}

// batching is the key, in the context of a record, of what is called when the record is in a batch.
type batching struct{}

// OnProduceRecordPartitioned is the client's hook for that.
func (batching) OnProduceRecordPartitioned(k *kgo.Record, _ int32) {
	k.Context.Value(batching{}).(func())()
}

func (w *libraryWriter) close() {
	if w.cl != nil {
		w.cl.Close()
		w.cl = nil
	}
}
