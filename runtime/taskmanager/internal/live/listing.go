package live

import (
	"fmt"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/items"
)

// listing is the result of a handler that responds with a list. Its subscribers are followers: each gets
// the changes since the position in its cursor, so nothing is queued for a slow one.
//
// A listing has digests of all items, but the text of only a few. A follower that needs others makes the
// view run again, and that run reads a page for it. The Board owns a listing after it is posted.
type listing struct {
	digests
	generation uint64        // of its tracker; within one, a number always means the same item
	recent     []*items.Page // what the last runs found appended
	requested  []*items.Page // for waiting followers; released after they have had it

	last *update // for the next follower with the same position
}

// follower is what decides a subscriber's next update.
type follower struct {
	position   string // empty before its first update
	generation uint64 // of its last update from this task, or 0
}

// update is a follower's next result.
type update struct {
	follower follower
	reset    bool
	answer   router.Answer
}

var itemsHeader = [][2]string{{"content-type", router.ItemsType}}

// locate returns the number of a follower's next item, and what has happened to its earlier ones.
func (l *listing) locate(f follower) (next, dropped int64, reset bool) {
	if f.position == "" {
		return l.first, 0, false
	}
	p, ok := parsePosition(f.position)
	if !ok || f.generation != 0 && f.generation != l.generation || !l.continues(p) {
		return l.first, 0, true
	}
	return p.end, l.first - p.first, false
}

// pageOf returns a page with an item or its problem, or nil.
func (l *listing) pageOf(n int64) *items.Page {
	for _, pages := range [][]*items.Page{l.requested, l.recent} {
		for _, p := range pages {
			if p.From <= n && n < p.To || n == p.To && p.Problem != nil {
				return p
			}
		}
	}
	return nil
}

// readFor adds pages that followers need.
func (l *listing) readFor(followers []follower, list *items.List) error {
	for _, f := range followers {
		next, _, _ := l.locate(f)
		if next == l.end() || l.pageOf(next) != nil || len(l.requested) == maxRequested {
			continue
		}
		page, err := list.Page(next, l.end(), pageBytes)
		if err != nil {
			return err
		}
		l.requested = append(l.requested, page)
	}
	return nil
}

func (l *listing) release() { l.requested, l.last = nil, nil }

// updateFor returns a follower's next result, or nil if the listing lacks its next item. The result's
// cursor is based on that of the listing.
func (l *listing) updateFor(f follower, cursor router.Cursor) *update {
	if l.last != nil && l.last.follower == f {
		return l.last
	}
	next, dropped, reset := l.locate(f)
	u := &update{follower: f}
	text, end := l.textFrom(next)
	switch p := l.pageOf(next); {
	case end > next || end == l.end():
		cursor.List = l.positionAt(end).String()
		cursor.Digest = functions.Hash([]byte(cursor.List))
		u.reset = reset
		u.answer = router.Answer{Status: http.StatusOK, Header: itemsHeader, Body: encodeUpdate(reset, dropped, end < l.end(), text)}
	case p == nil:
		return nil
	default:
		cursor.List, cursor.Digest = f.position, functions.Hash([]byte(p.Problem.Detail))
		u.answer = router.Answer{Status: p.Problem.Status, Problem: p.Problem}
	}
	u.answer.Cursor, l.last = &cursor, u
	return u
}

// textFrom returns the items in [next, end), as far as they are at hand and fit in one event.
func (l *listing) textFrom(next int64) (text []byte, end int64) {
	for next < l.end() {
		p := l.pageOf(next)
		if p == nil || p.To == next || len(text) > 0 && len(text)+p.Bytes() > pageBytes {
			break
		}
		if len(text) > 0 {
			text = append(text, ',')
		}
		to := min(p.To, l.end())
		text, next = append(text, p.Text(next, to)...), to
	}
	return text, next
}

// encodeUpdate returns the data of an event; see docs/reference/client.md#protocol.
func encodeUpdate(reset bool, dropped int64, more bool, text []byte) []byte {
	b := append(make([]byte, 0, len(text)+64), '{')
	if reset {
		b = append(b, `"reset":true,`...)
	}
	if dropped > 0 {
		b = fmt.Appendf(b, `"dropped":%d,`, dropped)
	}
	if more {
		b = append(b, `"more":true,`...)
	}
	return append(append(append(b, `"items":[`...), text...), "]}"...)
}
