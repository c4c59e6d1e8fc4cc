package redis

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// sweepPause is the minimum interval between expiry scans, in ms of the task's clock. Each
	// blocks the task for a round trip of up to 1 ms. 10 million entries take about 15 minutes.
	sweepPause = 100
	// sweepEntries and sweepBytes limit one scan, which blocks Redis.
	sweepEntries = 1000
	sweepBytes   = 1 << 20
	// maxGone limits the expired entries that an idle task queues behind unwritten epochs.
	maxGone = 100_000
)

// sweepScript finds a key group's expired entries. KEYS is the hash. ARGV is the cursor, the scan
// count and the time. It returns the mark, the next cursor, and each entry's field and value size.
const sweepScript = `
local page = redis.call('HSCAN', KEYS[1], ARGV[1], 'COUNT', ARGV[2])
local found = {redis.call('HGET', KEYS[1], 'mark') or 'no mark', page[1]}
for i = 1, #page[2], 2 do
  local value = page[2][i + 1]
  if #value >= 12 and string.sub(value, 1, 4) == '\0ttl' then
    local expires = 0
    for at = 12, 5, -1 do expires = expires * 256 + string.byte(value, at) end
    if expires > 0 and expires <= tonumber(ARGV[3]) then
      found[#found + 1] = page[2][i]
      found[#found + 1] = tostring(#value - 12)
    end
  end
end
return found`

// sweep is the position of the expiry scan, which cycles through the key groups.
type sweep struct {
	now    int64 // the time passed to the last Read
	due    int64 // the time of the next scan
	next   int   // index into Backend.groups
	cursor string
	gone   []*item // expired items, to delete with the next epoch or by sendGone
}

// reclaim scans part of one key group for expired entries, before an epoch's first change. Every
// reader already treats them as absent, so their removal is in no delta.
func (b *Backend) reclaim() error {
	s := &b.sweep
	if s.now < s.due && s.now >= s.due-sweepPause-statestore.LookBack { // else the clock was ahead
		return nil
	}
	s.due = s.now + sweepPause
	for range b.groups {
		if b.groups[s.next].expires {
			return b.sweepGroup(&b.groups[s.next])
		}
		s.next = (s.next + 1) % len(b.groups)
	}
	return nil
}

func (b *Backend) sweepGroup(g *group) error {
	s, stats := &b.sweep, b.Stats()
	if s.cursor == "" {
		s.cursor = "0"
	}
	entries := min(sweepEntries, 1+sweepBytes*stats.Keys/(stats.Bytes+1))
	there, written := b.backlog.written(), g.written.Load()
	found, err := b.store.client.Eval(context.Background(), sweepScript, []string{g.key}, s.cursor, entries, s.now).StringSlice()
	if err != nil {
		return b.store.failure("scan for expired state", err)
	}
	if err := g.check(found[0], written); err != nil {
		return fmt.Errorf("redis %s: %w", b.store.name, err)
	}
	for rest := found[2:]; len(rest) > 0; rest = rest[2:] {
		e := statestore.Entry{Group: b.from + functions.KeyGroup(s.next)}
		if err := parseField(rest[0], &e); err != nil {
			return fmt.Errorf("redis %s: %s: %w", b.store.name, g.key, err)
		}
		bytes, err := strconv.ParseInt(rest[1], 10, 64)
		if err != nil {
			return fmt.Errorf("redis %s: %s: size of a value: %w", b.store.name, g.key, err)
		}
		b.expire(&e, bytes, there)
	}
	if s.cursor = found[1]; s.cursor == "0" {
		s.next = (s.next + 1) % len(b.groups)
	}
	return nil
}

// expire removes an entry that has expired in Redis, unless the task has changed it since. Redis is
// current up to the seal there, and for all entries that are not cached.
func (b *Backend) expire(e *statestore.Entry, bytes int64, there uint64) {
	it := b.cache.find(e)
	if it == nil {
		it = b.cache.add(e)
	} else if it.seal > there || !it.present {
		return
	}
	b.cache.set(it, e, b.seal)
	b.sweep.gone = append(b.sweep.gone, it)
	sum := b.kept[e.State]
	b.kept[e.State] = statestore.Kept{Keys: sum.Keys - 1, Bytes: sum.Bytes - int64(len(e.Key)) - bytes}
}

// sendGone deletes the expired entries under their own seal, which needs no checkpoint, because
// they are absent in all. Call it only if nothing has changed since the last Seal.
func (b *Backend) sendGone() {
	if len(b.sweep.gone) == 0 || !b.backlog.empty() {
		return
	}
	b.backlog.add(b.seal, b.takeGone())
	b.backlog.commit(b.seal, 0)
	b.seal++
}

// takeGone returns blocks that delete the expired entries, except those rewritten in this epoch.
func (b *Backend) takeGone() []statestore.Block {
	s := &b.sweep
	blocks := b.blocksOf(slices.DeleteFunc(s.gone, func(it *item) bool { return it.dirty }))
	clear(s.gone)
	s.gone = s.gone[:0]
	return blocks
}
