package redisio

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/weir-run/weir/router"
)

// entryID is the ID of a stream entry. The zero value precedes all entries.
type entryID struct{ millis, sequence uint64 }

// parseID returns the zero value for an absent ID.
func parseID(text string) (id entryID) {
	millis, sequence, _ := strings.Cut(text, "-")
	id.millis, _ = strconv.ParseUint(millis, 10, 64)
	id.sequence, _ = strconv.ParseUint(sequence, 10, 64)
	return id
}

func (id entryID) String() string { return fmt.Sprintf("%d-%d", id.millis, id.sequence) }

func (id entryID) after(other entryID) bool {
	return id.millis > other.millis || id.millis == other.millis && id.sequence > other.sequence
}

// cursor is a position in a stream.
type cursor struct {
	last entryID // the last entry read
	// offset is the number of entries that were read or reported as missing. That is all entries up
	// to last, unless XDEL has removed one after counted.
	offset  int64
	counted entryID
}

// endOf returns the position after the newest entry, whose offset is always exact.
func endOf(info *redis.XInfoStream) cursor {
	last := parseID(info.LastGeneratedID)
	return cursor{last: last, offset: info.EntriesAdded, counted: last}
}

// missing returns a lower bound of the entries that were removed unread, and are not yet reported.
func (c cursor) missing(info *redis.XInfoStream) int64 {
	return info.EntriesAdded - info.Length - c.offset
}

// verify returns an error if the stream was recreated, or if entries after c were trimmed. After an
// XDEL, Redis cannot tell trimmed entries from deleted ones, so both are only reported as missing.
func (c cursor) verify(info *redis.XInfoStream) error {
	const fix = "change the ingress id to read the stream from its start position"
	// If all entries are unread, the stream must have removed the earlier ones. A new stream has not.
	refilled := parseID(info.FirstEntry.ID).after(c.last) && c.missing(info) < 0
	if refilled || c.last.after(parseID(info.LastGeneratedID)) || c.offset > info.EntriesAdded {
		return fmt.Errorf("%w: the stream was deleted, or Redis lost entries up to %v; %s", router.ErrTopicGone, c.last, fix)
	}
	exact := !parseID(info.MaxDeletedEntryID).after(c.counted)
	if lost := c.missing(info); lost > 0 && exact {
		return fmt.Errorf("%w: %d entries after %v were trimmed before the job read them; %s", router.ErrTruncated, lost, c.last, fix)
	}
	return nil
}
