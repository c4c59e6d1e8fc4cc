package checkpoint

import (
	"cmp"
	"slices"
)

// Chain records that the results of the window function From reach the window function To only after
// their allowed lateness, so the watermark of To must stay behind.
type Chain struct {
	From  string `json:"from"`
	To    string `json:"to"`
	Lag   int64  `json:"lag"`   // milliseconds from a result's event time to its delivery
	Until int64  `json:"until"` // the latest delivery with this Lag, which a new version may change
}

// Waits reports whether the chain has a Lag. One without only records that To has added repeatable
// firings in edition 1, of windows that end up to Until. An empty To stands for any function.
func (c Chain) Waits() bool { return c.Lag > 0 }

// Chains is a sorted list with one entry for each From, To and Lag. Manifests share it, so it must not
// be modified.
type Chains []Chain

// With returns the list with more chains.
func (list Chains) With(more ...Chain) Chains {
	for _, c := range more {
		i, found := slices.BinarySearchFunc(list, c, func(a, b Chain) int {
			return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Lag, b.Lag))
		})
		if !found {
			list = slices.Insert(slices.Clone(list), i, c)
		} else if c.Until > list[i].Until {
			list = slices.Clone(list)
			list[i] = c
		}
	}
	return list
}
