package format

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/feed"
)

const (
	// maxFetchCost limits what one Poll decodes, in about bytes, because a record of a few bytes can
	// expand to invalid.maxBytes. The rest of the fetch waits for the next Poll.
	maxFetchCost = 8 << 20
	// maxUnsplitRecords takes its place for an ingress whose positions are more than offsets.
	maxUnsplitRecords = 32
)

// ingress decodes the fetches of another ingress on the task's goroutine. If a fetch needs a new
// schema, the ingress holds it while Run loads the schema. Its position is not consumed until then,
// so checkpoints continue and an unavailable registry loses nothing.
type ingress struct {
	router.Ingress
	decoders []*Decoder // by topic; nil passes records through
	splits   bool       // a fetch can end at any record
	expands  bool       // records may grow when they are decoded

	held *router.Fetch
	next int      // the first record of held that is not decoded
	last *Decoder // has the memory of out
	out  router.Fetch

	schemas *schemaCache // nil without a registry
	loading bool
	wanted  chan schemaKey // to Run
	loaded  chan *lookup   // from Run
	ready   chan struct{}
	retry   feed.Retry
}

// Wrap opens an ingress and applies the formats and expressions of spec to it. If spec has none, it
// returns that ingress itself. registry may be nil.
func Wrap(spec *functions.Ingress, registry *Registry, log *slog.Logger, open func() (router.Ingress, error)) (_ router.Ingress, err error) {
	in := &ingress{
		decoders: make([]*Decoder, len(spec.Topics)), splits: spec.Kafka(), schemas: newSchemaCache(registry),
		retry:  feed.Retry{Log: log, Ingress: spec.ID},
		wanted: make(chan schemaKey, 1), loaded: make(chan *lookup, 1), ready: make(chan struct{}, 1),
	}
	for i := range spec.Topics {
		if topic := &spec.Topics[i]; topic.Decoding != (functions.Decoding{}) {
			if in.decoders[i], err = NewIngressDecoder(spec, topic, registry); err != nil {
				return nil, err
			}
			in.decoders[i].WarnTo(log, inputName(spec, topic))
			in.decoders[i].format.schemas = in.schemas
			in.expands = in.expands || in.decoders[i].format.hasSchemas() || topic.KeyFormat != ""
		}
	}
	if in.Ingress, err = open(); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(in.decoders, func(d *Decoder) bool { return d != nil }) {
		return in.Ingress, nil
	}
	return in, nil
}

// inputName names a topic, file or stream in a warning.
func inputName(in *functions.Ingress, topic *functions.IngressTopic) string {
	if len(in.Topics) == 1 {
		return in.ID
	}
	return in.ID + " (" + topic.Topic + topic.Pattern + ")"
}

func (in *ingress) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return in.Ingress.Run(ctx) })
	for in.schemas != nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-in.Ingress.Ready():
		case key := <-in.wanted:
			var loaded *lookup
			load := func() (err error) {
				loaded, err = in.schemas.load(ctx, key)
				return err
			}
			if in.retry.Do(ctx, load) {
				in.loaded <- loaded
			}
		}
		feed.Signal(in.ready)
	}
	return group.Wait()
}

func (in *ingress) Ready() <-chan struct{} {
	if in.schemas == nil {
		return in.Ingress.Ready()
	}
	return in.ready
}

func (in *ingress) Poll(limit int) *router.Fetch {
	if in.loading {
		select {
		case loaded := <-in.loaded:
			in.loading = false
			in.schemas.add(loaded)
			return in.decode()
		default:
			return nil
		}
	}
	if in.held == nil {
		if in.expands && !in.splits {
			limit = min(limit, maxUnsplitRecords)
		}
		fetch := in.Ingress.Poll(limit)
		if fetch == nil {
			in.release()
		}
		if fetch == nil || in.decoders[fetch.Topic] == nil {
			return fetch
		}
		in.held, in.next = fetch, 0
	}
	in.begin()
	return in.decode()
}

// begin starts the result for the remaining records of the held fetch.
func (in *ingress) begin() {
	if d := in.decoders[in.held.Topic]; d != in.last {
		in.release()
		in.last = d
	}
	in.last.begin(in.held.Partition.Topic)
	records := in.out.Records[:0]
	in.out = *in.held
	in.out.Records, in.out.Rejected = records, slices.Clip(in.out.Rejected)
}

// release drops the views of the last fetch, which would keep its buffer alive in an idle job.
func (in *ingress) release() {
	clear(in.out.Records)
	in.out.Records, in.out.Rejected = in.out.Records[:0], nil
	if in.last != nil {
		in.last.release()
	}
}

// decode continues with the held fetch. It returns nil if a schema must be loaded first.
func (in *ingress) decode() *router.Fetch {
	fetch, d, out := in.held, in.last, &in.out
	splits := in.splits && len(fetch.Rejected)+fetch.Filtered == 0
	records := out.Records
	for i := in.next; i < len(fetch.Records); i++ {
		original, n := &fetch.Records[i], len(records)
		if d.format.cost > maxFetchCost && splits && i > in.next {
			in.next, out.Records, out.Next.Offset, out.Next.LeaderEpoch = i, records, original.Offset, -1
			return out
		}
		out.SourceTime = original.Time
		if records = append(records, *original); original.Oversized {
			continue
		}
		switch keep, err := d.decode(&records[n]); {
		case err != nil:
			if missing, ok := errors.AsType[missingSchema](err); ok {
				in.next, out.Records, in.loading = i, records[:n], true
				in.wanted <- missing.key
				return nil
			}
			_, noKey := errors.AsType[keyError](err)
			out.Rejected = append(out.Rejected, router.Rejected{Record: *original, Cause: err.Error(), NoKey: noKey})
			records = records[:n]
		case !keep:
			out.Filtered++
			out.FilteredBytes += len(original.Key) + len(original.Value)
			if i == len(fetch.Records)-1 {
				out.FilteredTime = d.droppedTime(&records[n])
			}
			records = records[:n]
		}
	}
	in.held, out.Records = nil, records
	return out
}

func (in *ingress) Done() bool { return in.held == nil && in.Ingress.Done() }

// Load implements router.Loader.
func (in *ingress) Load() router.Load { return in.withHeld(router.LoadOf(in.Ingress)) }

// Backlog implements router.Backlogger.
func (in *ingress) Backlog() router.Load { return in.withHeld(router.BacklogOf(in.Ingress)) }

func (in *ingress) withHeld(load router.Load) router.Load {
	load.Done = load.Done && in.held == nil
	return load
}

// Unwrap returns the ingress that provides the records.
func (in *ingress) Unwrap() router.Ingress { return in.Ingress }

// Delay returns why the ingress is paused or slow, or "".
func (in *ingress) Delay() string {
	cause := in.retry.Cause()
	if inner, ok := in.Ingress.(interface{ Delay() string }); ok && cause == "" {
		return inner.Delay()
	}
	return cause
}

// DeletedTopics forwards the optional method of a Kafka ingress.
func (in *ingress) DeletedTopics() []string {
	if inner, ok := in.Ingress.(interface{ DeletedTopics() []string }); ok {
		return inner.DeletedTopics()
	}
	return nil
}
