package statequery

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
)

// searchTime is how long one step of a search starts reading further key groups.
const searchTime = time.Second

// ErrCursor reports a cursor that no search has returned.
var ErrCursor = errors.New("invalid search cursor")

// KeySearch selects the keys of a function that contain a text.
type KeySearch struct {
	Contains string
	Cursor   string // from the previous step; empty to start
	Limit    int
}

// KeyMatches is the result of one step of a search.
type KeyMatches struct {
	Checkpoint uint64    `json:"checkpoint" doc:"Checkpoint that this step read."`
	Keys       []KeyView `json:"keys" doc:"Matching keys that have state. An exact match is the first key of the first step."`
	Progress   float64   `json:"progress" doc:"Share of the key groups that have been searched, from 0 to 1."`
	Cursor     string    `json:"cursor,omitempty" doc:"Continues the search. Absent if it is complete."`
}

// position is where a search continues.
type position struct {
	done  int    // number of key groups searched
	after string // last key returned from the next group
}

func (p position) cursor() string {
	return base64.RawURLEncoding.EncodeToString(append(binary.AppendUvarint(nil, uint64(p.done)), p.after...))
}

func parsePosition(cursor string, groups int) (position, error) {
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	done, n := binary.Uvarint(b)
	if cursor != "" && (err != nil || n <= 0 || done >= uint64(groups)) {
		return position{}, ErrCursor
	}
	return position{int(done), string(b[n:])}, nil
}

// Search runs one step of a search. It starts at the key group of an exact match and wraps around.
// Entries are filtered before they are merged, so a rare text needs little time and memory.
func (k *KeyReader) Search(ctx context.Context, s KeySearch) (KeyMatches, error) {
	c, groups := k.snapshot, k.snapshot.Manifest.KeyGroups
	at, err := parsePosition(s.Cursor, groups)
	if err != nil {
		return KeyMatches{}, err
	}
	filter := stored.Filter{IDs: maps.Keys(k.columns), Prefix: []byte(k.remotePrefix), Contains: []byte(s.Contains)}
	from := functions.GroupOf(functions.Hash([]byte(k.remotePrefix+s.Contains))+uint64(at.done), groups)
	matches, limit := KeyMatches{Checkpoint: c.Manifest.Number, Keys: []KeyView{}}, max(s.Limit, 1)
	var start time.Time // excludes the wait for the pool and the files
	err = c.scanRange(ctx, from, from+functions.KeyGroup(groups-at.done), filter, func(group stored.Group) error {
		start = cmp.Or(start, time.Now())
		keys := k.shortest(group, at.after, limit-len(matches.Keys))
		for _, key := range keys {
			matches.Keys, at.after = append(matches.Keys, keyView(string(key))), string(key)
		}
		if len(matches.Keys) < limit {
			at = position{done: at.done + 1}
		}
		exact := len(keys) > 0 && string(keys[0]) == s.Contains // probably all that the user wants
		if exact || len(matches.Keys) == limit || time.Since(start) >= searchTime {
			return errStop
		}
		return nil
	})
	if matches.Progress = float64(at.done) / float64(groups); at.done < groups {
		matches.Cursor = at.cursor()
	}
	return matches, err
}

// shortest returns the first n keys of a group that follow after. They are ordered by length and
// then by bytes, which puts an exact match first.
func (k *KeyReader) shortest(group stored.Group, after string, n int) (keys [][]byte) {
	compare := func(a, b []byte) int {
		if len(a) != len(b) {
			return len(a) - len(b)
		}
		return bytes.Compare(a, b)
	}
	last := []byte(after)
	for e := range group {
		key := e.Owner[len(k.remotePrefix):]
		if compare(key, last) <= 0 || len(keys) == n && compare(key, keys[n-1]) >= 0 {
			continue
		}
		if i, found := slices.BinarySearchFunc(keys, key, compare); !found {
			keys = slices.Insert(keys[:min(len(keys), n-1)], i, key)
		}
	}
	return keys
}
