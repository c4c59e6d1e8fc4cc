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

// ingress decodes the fetches of another ingress on the task's goroutine. If a fetch needs a new
// schema, the ingress holds it while Run loads the schema. Its position is not consumed until then,
// so checkpoints continue and an unavailable registry loses nothing.
type ingress struct {
	router.Ingress
	decoders []*Decoder // by topic; nil passes records through
	held     *router.Fetch
	out      router.Fetch

	registry *Registry
	wanted   chan []int     // to Run
	loaded   chan schemaSet // from Run
	ready    chan struct{}
	retry    feed.Retry
}

// Wrap opens an ingress and applies the formats and expressions of spec to it. If spec has none, it
// returns that ingress itself. registry may be nil.
func Wrap(spec *functions.Ingress, registry *Registry, log *slog.Logger, open func() (router.Ingress, error)) (_ router.Ingress, err error) {
	in := &ingress{
		decoders: make([]*Decoder, len(spec.Topics)), registry: registry, retry: feed.Retry{Log: log, Ingress: spec.ID},
		wanted: make(chan []int, 1), loaded: make(chan schemaSet, 1), ready: make(chan struct{}, 1),
	}
	for i := range spec.Topics {
		if topic := &spec.Topics[i]; topic.Decoding != (functions.Decoding{}) {
			if in.decoders[i], err = NewIngressDecoder(spec, topic, registry); err != nil {
				return nil, err
			}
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

func (in *ingress) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return in.Ingress.Run(ctx) })
	for in.registry != nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-in.Ingress.Ready():
		case ids := <-in.wanted:
			loaded := schemaSet{}
			if in.retry.Do(ctx, func() error { return loaded.load(ctx, in.registry.client, ids) }) {
				in.loaded <- loaded
			}
		}
		feed.Signal(in.ready)
	}
	return group.Wait()
}

func (in *ingress) Ready() <-chan struct{} {
	if in.registry == nil {
		return in.Ingress.Ready()
	}
	return in.ready
}

func (in *ingress) Poll(limit int) *router.Fetch {
	if fetch := in.held; fetch != nil {
		select {
		case loaded := <-in.loaded:
			in.held = nil
			in.decoders[fetch.Topic].schemas.add(loaded)
			return in.decode(fetch)
		default:
			return nil
		}
	}
	fetch := in.Ingress.Poll(limit)
	if fetch == nil {
		in.release()
		return nil
	}
	d := in.decoders[fetch.Topic]
	if d == nil {
		return fetch
	}
	if ids := d.missingSchemas(fetch.Records); len(ids) > 0 {
		in.held = fetch
		in.wanted <- ids
		return nil
	}
	return in.decode(fetch)
}

// release drops the views of the last fetch, which would keep its buffer alive in an idle job.
func (in *ingress) release() {
	clear(in.out.Records)
	in.out.Records, in.out.Rejected = in.out.Records[:0], nil
}

func (in *ingress) decode(fetch *router.Fetch) *router.Fetch {
	d, out := in.decoders[fetch.Topic], &in.out
	records := out.Records[:0]
	*out, d.keys = *fetch, d.keys[:0]
	out.Rejected = slices.Clip(out.Rejected)
	for i := range fetch.Records {
		original, n := &fetch.Records[i], len(records)
		if records = append(records, *original); original.Oversized {
			continue
		}
		switch keep, err := d.decode(&records[n]); {
		case err != nil:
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
	out.Records = records
	return out
}

func (in *ingress) Done() bool { return in.held == nil && in.Ingress.Done() }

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
