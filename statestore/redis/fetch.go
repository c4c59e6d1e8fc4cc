package redis

import (
	"context"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/weir-run/weir/statestore"
)

// request is the read of one key group.
type request struct {
	group   *group
	written uint64
	entries []statestore.Entry
	cmd     *redis.SliceCmd
}

// fetch reads entries in one round trip, each key group together with its mark. It sorts them by key group.
//
// A batch has nearly as many key groups as entries. So the arguments of all commands share their memory, and go as pointers, which take none.
func (b *Backend) fetch(entries []statestore.Entry) error {
	slices.SortFunc(entries, func(x, y statestore.Entry) int { return int(x.Group) - int(y.Group) })
	const head = 3 // arguments of a command ahead of its fields
	ctx, pipe := context.Background(), b.store.client.Pipeline()
	most := min(len(entries), len(b.groups))
	requests, args, fields := make([]request, 0, most), make([]any, 0, head*most+len(entries)), make([]string, len(entries))
	for at := 0; at < len(entries); {
		first, from := at, len(args)
		g, err := b.group(entries[first].Group)
		if err != nil {
			return err
		}
		args = append(args, "hmget", &g.key, markField)
		for ; at < len(entries) && entries[at].Group == entries[first].Group; at++ {
			fields[at] = fieldOf(&entries[at])
			args = append(args, &fields[at])
		}
		r := request{g, g.written.Load(), entries[first:at], redis.NewSliceCmd(ctx, args[from:len(args):len(args)]...)}
		_ = pipe.Process(ctx, r.cmd) // it is only queued
		requests = append(requests, r)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		return b.store.failure("read state", err)
	}
	for _, r := range requests {
		values := r.cmd.Val()
		if err := r.group.check(values[0], r.written); err != nil {
			return fmt.Errorf("redis %s: %w", b.store.name, err)
		}
		for i := range r.entries {
			parseValue(values[i+1], &r.entries[i])
		}
	}
	return nil
}
