package statequery

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
)

// Count counts the keys and values of every function, and of each other kind that is not hidden. It
// reads the whole snapshot.
func (c *Snapshot) Count(ctx context.Context) (StateCounts, error) {
	counts := StateCounts{Checkpoint: c.Manifest.Number, Age: AgeMillis(c.Manifest.Time), Functions: []FunctionCount{}}
	rows := map[functions.TypeName]int{}
	rowOf := func(name functions.TypeName) int {
		if _, known := rows[name]; !known {
			rows[name] = len(counts.Functions)
			counts.Functions = append(counts.Functions, FunctionCount{Function: name.String()})
		}
		return rows[name]
	}
	stateRows, statesInRow := make([]int, len(c.Dictionary.States)), map[int]int{}
	for id, s := range c.Dictionary.States {
		stateRows[id] = rowOf(s.Function)
		statesInRow[stateRows[id]]++
	}
	err := c.Scan(ctx, stored.Filter{}, func(group stored.Group) error {
		keys, collections := ownerSet{}, ownerSet{}
		for e := range group {
			row, address := 0, e.Owner
			switch {
			case e.Kind.Hidden:
				continue
			case e.Declared != nil:
				row = stateRows[e.Declared.ID]
			default:
				row = rowOf(functions.TypeName{Namespace: "weir", Name: e.Kind.Table.Name})
				address = fmt.Appendf(nil, "%s/%s", e.Function, e.Owner)
			}
			f := &counts.Functions[row]
			f.Bytes += int64(len(e.Key) + len(e.Value))
			if countsAsValue(e, collections) {
				f.Values++
				if statesInRow[row] == 1 || keys.add(row, address) {
					f.Keys++
				}
			}
		}
		return nil
	})
	return counts, err
}

// countsAsValue is true for one entry of each state and key. That is the root, unless there is none,
// as in windows, or it can outlive the items.
func countsAsValue(e *stored.Entry, collections ownerSet) bool {
	switch {
	case e.Kind == stored.Pane, e.Kind == stored.Item && e.Expires != 0:
		return collections.add(int(e.State), e.Owner)
	case e.Kind == stored.Root:
		return e.Expires == 0
	}
	return e.Declared == nil || e.Item == nil
}

// scopedOwner is a key within a row or a state.
type scopedOwner struct {
	scope int
	key   string
}

type ownerSet map[scopedOwner]bool

// add reports whether the key is new in its scope.
func (s ownerSet) add(scope int, key []byte) bool {
	if s[scopedOwner{scope, string(key)}] { // a lookup does not copy the key
		return false
	}
	s[scopedOwner{scope, string(key)}] = true
	return true
}
