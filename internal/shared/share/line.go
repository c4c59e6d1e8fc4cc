package share

import "github.com/weir-run/weir/functions"

// Line is a queue in which users take turns, so one user's backlog does not delay the others. Each
// user's items keep their order, and functions.NoUser counts as one user. The zero value is empty.
type Line[T any] struct {
	turns []functions.User // the users with items, in the order of their next turns
	items map[functions.User][]T
}

// Empty reports whether no item waits.
func (l *Line[T]) Empty() bool { return len(l.turns) == 0 }

// Push adds an item after the other items of its user.
func (l *Line[T]) Push(user functions.User, item T) {
	if l.items == nil {
		l.items = map[functions.User][]T{}
	}
	if len(l.items[user]) == 0 {
		l.turns = append(l.turns, user)
	}
	l.items[user] = append(l.items[user], item)
}

// Pop removes the oldest item of the user whose turn it is. The line must not be empty.
func (l *Line[T]) Pop() T {
	user := l.turns[0]
	items := l.items[user]
	item := items[0]
	clear(items[:1])
	if len(items) == 1 {
		delete(l.items, user)
		l.turns = l.turns[1:]
		return item
	}
	l.items[user] = items[1:]
	if len(l.turns) > 1 {
		l.turns = append(l.turns[1:], user)
	}
	return item
}
