// Package share keeps one namespace or end user from using up a store or a limit that others depend on.
//
// [Pool] has the rule for namespaces. There is one rule for end users. In a job with end users, a store
// that reaches its limit refuses the users who hold more than 1% of that limit, and serves everyone else
// from a reserve of the same size. Where users wait for the same resource, they take turns.
package share

import (
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
)

// Exceeded reports whether a user who holds an amount may not use the reserve of a store.
func Exceeded(held, limit int64) bool { return held > limit/100 }

// Capacity returns a limit plus the reserve, if the job has end users.
func Capacity(job *functions.Job, limit int64) int64 {
	if job.HTTP.Restricted() {
		return 2 * limit
	}
	return limit
}

// Weight returns the bytes that an item counts as, in a store that also limits the number of items.
func Weight(size int, maxItems, maxBytes int64) int64 { return max(int64(size), maxBytes/maxItems) }

// Kind names a store in error messages and between processes.
type Kind string

// The stores that all keys share.
const (
	Letters   Kind = "dead letters"
	Calls     Kind = "pending service calls"
	Responses Kind = "stored responses"
)

// Excess maps stores to the users who exceed their share of them.
type Excess map[Kind][]functions.User

// Add adds the users of another Excess.
func (e *Excess) Add(other Excess) {
	for kind, users := range other {
		if *e == nil {
			*e = Excess{}
		}
		(*e)[kind] = slices.Compact(slices.Sorted(slices.Values(slices.Concat((*e)[kind], users))))
	}
}

// maxUsers bounds the size of a Tally.
const maxUsers = 512

// Tally counts what each user holds. With many users it becomes a Misra-Gries summary: it forgets
// the small holders, and never overestimates. The zero value is empty.
type Tally map[functions.User]int64

// Add changes the amount of a user, unless that is functions.NoUser.
func (t *Tally) Add(user functions.User, amount int64) {
	amount += (*t)[user]
	if user == functions.NoUser || amount <= 0 {
		delete(*t, user)
		return
	}
	if *t == nil {
		*t = Tally{}
	}
	(*t)[user] = amount
	if len(*t) > maxUsers {
		t.prune()
	}
}

func (t *Tally) prune() {
	median := slices.Sorted(maps.Values(*t))[len(*t)/2]
	for user := range *t {
		(*t)[user] -= median
	}
	maps.DeleteFunc(*t, func(_ functions.User, held int64) bool { return held <= 0 })
}

// Usage is one task's view of a store.
type Usage struct {
	Kind    Kind
	Limit   int64
	AtLimit bool
	Users   Tally
}

// Excess returns the users who exceed their share, whether or not the store is at its limit.
func (u *Usage) Excess() (e Excess) {
	for user, held := range u.Users {
		if Exceeded(held, u.Limit) {
			e.Add(Excess{u.Kind: {user}})
		}
	}
	return e
}
