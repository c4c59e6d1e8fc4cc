package ingress

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/weir-run/weir/router"
)

// next returns the source's next fetch, or nil. Unless ends is nil, Kafka's records stop before its offsets.
//
// An ingress chooses the partition of a fetch, so a replay gets records before their turn. They wait in
// Source.ahead. Their partition is paused meanwhile, which limits them to the rest of a record batch.
func (in *Source) next(limit int, ends map[router.Partition]int64) *router.Fetch {
	for {
		due := func(f *router.Fetch) bool { return ends == nil || in.offset(f.Partition) < ends[f.Partition] }
		if i := slices.IndexFunc(in.ahead, due); i >= 0 {
			return in.takeAhead(i, ends)
		}
		fetch := in.Ingress.Poll(limit)
		if fetch == nil || ends == nil || !in.spec.Kafka() || fetch.Next.Offset <= ends[fetch.Partition] {
			return fetch
		}
		in.ahead = append(in.ahead, cloneFetch(fetch))
		in.pauseIfAhead(fetch.Partition)
	}
}

func (in *Source) takeAhead(i int, ends map[router.Partition]int64) *router.Fetch {
	fetch := in.ahead[i]
	end := ends[fetch.Partition]
	if ends == nil || fetch.Next.Offset <= end {
		in.ahead = slices.Delete(in.ahead, i, i+1)
		in.pauseIfAhead(fetch.Partition)
		return fetch
	}
	before, rest := splitFetch(fetch, end)
	rest.Rejected = nil
	for _, r := range fetch.Rejected {
		if r.Offset < end {
			before.Rejected = append(before.Rejected, r)
		} else {
			rest.Rejected = append(rest.Rejected, r)
		}
	}
	before.Next.Offset, before.Next.LeaderEpoch, in.ahead[i] = end, -1, rest
	return before
}

func (in *Source) pauseIfAhead(p router.Partition) {
	if pauser := router.PauserOf(in.Ingress); pauser != nil {
		pauser.Pause(p, slices.ContainsFunc(in.ahead, func(f *router.Fetch) bool { return f.Partition == p }))
	}
}

// loaded reports whether the task has consumed the records that the source had when it was opened.
func (in *Source) loaded() bool {
	return !in.held() && len(in.ahead) == 0 && router.LoadOf(in.Ingress).Done
}

// splitFetch separates the valid records before an offset from the rest of a fetch.
func splitFetch(fetch *router.Fetch, offset int64) (before, rest *router.Fetch) {
	n, _ := slices.BinarySearchFunc(fetch.Records, offset, func(r router.Record, at int64) int { return cmp.Compare(r.Offset, at) })
	rest = new(*fetch)
	rest.Records = fetch.Records[n:]
	return &router.Fetch{Partition: fetch.Partition, Topic: fetch.Topic, Records: fetch.Records[:n], Next: fetch.Next, HighWater: fetch.HighWater}, rest
}

// cloneFetch returns a copy that stays valid after the next poll.
func cloneFetch(fetch *router.Fetch) *router.Fetch {
	own := func(r *router.Record) {
		r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), slices.Clone(r.Headers)
		for i := range r.Headers {
			r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
		}
	}
	c := new(*fetch)
	c.Records, c.Rejected = slices.Clone(c.Records), slices.Clone(c.Rejected)
	for i := range c.Records {
		own(&c.Records[i])
	}
	for i := range c.Rejected {
		own(&c.Rejected[i].Record)
	}
	return c
}
