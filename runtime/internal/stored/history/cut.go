package history

import (
	"unicode/utf8"

	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// MaxEntryBytes limits the stored form of an entry.
	MaxEntryBytes = 16 << 10
	// Values and texts are cut to lengths between these two before any item is left out.
	longestCut, shortestCut = 2 << 10, 64
)

// fit returns the stored form of e, which it cuts to MaxEntryBytes. Addresses are kept whole or left
// out, because a shortened key would name another.
func (e *Entry) fit() []byte {
	value := e.Append(make([]byte, 0, 256))
	for limit := longestCut; len(value) > MaxEntryBytes; limit /= 2 {
		if limit >= shortestCut {
			e.shorten(limit)
		} else if !e.omit() {
			break
		}
		value = e.Append(value[:0])
	}
	return value
}

func (e *Entry) shorten(limit int) {
	e.EachPayload(func(p *wire.Payload) {
		if len(p.Text)+len(p.Bytes) > limit {
			p.Text, p.Bytes, p.Truncated = prefix(p.Text, limit), p.Bytes[:min(len(p.Bytes), limit)], true
		}
	})
	texts := []*string{&e.Error}
	for i := range e.Logs {
		texts = append(texts, &e.Logs[i].Text)
	}
	for _, text := range texts {
		if len(*text) > limit {
			*text, e.Shortened = prefix(*text, limit), true
		}
	}
}

// omit leaves out some of the least useful items, and reports whether there were any.
func (e *Entry) omit() bool {
	if e.Sender != nil && len(e.Sender.Key) > MaxEntryBytes/4 {
		e.Sender = nil
		e.Omitted++
		return true
	}
	return omitLast(e, &e.Logs) || omitLast(e, &e.Effects) || omitLast(e, &e.States)
}

// omitLast leaves out the last quarter of items, if there are any.
func omitLast[T any](e *Entry, items *[]T) bool {
	n := (len(*items) + 3) / 4
	*items = (*items)[:len(*items)-n]
	e.Omitted += n
	return n > 0
}

// prefix cuts s to limit bytes without splitting a character.
func prefix(s string, limit int) string {
	for limit > 0 && limit < len(s) && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:min(len(s), limit)]
}
