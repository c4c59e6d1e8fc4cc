package checkpoint

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
)

// GroupSet is an immutable set of key groups. Equal sets compare equal with ==, and the zero value
// is empty. Its text form lists inclusive ranges, as in "0-15,64-79".
type GroupSet struct {
	bounds string // from and to (uint16) of half-open ranges that ascend and do not touch
}

// GroupRange returns the key groups [from, to).
func GroupRange(from, to int) GroupSet { return setOf([][2]int{{from, to}}) }

// UnionOf returns the key groups that are in any of the sets.
func UnionOf(sets ...GroupSet) GroupSet {
	var ranges [][2]int
	for _, s := range sets {
		for from, to := range s.ranges {
			ranges = append(ranges, [2]int{from, to})
		}
	}
	return setOf(ranges)
}

func setOf(ranges [][2]int) GroupSet {
	slices.SortFunc(ranges, func(a, b [2]int) int { return cmp.Compare(a[0], b[0]) })
	var b []byte
	for i := 0; i < len(ranges); {
		from, to := ranges[i][0], ranges[i][1]
		for i++; i < len(ranges) && ranges[i][0] <= to; i++ {
			to = max(to, ranges[i][1])
		}
		if from < to {
			b = binary.BigEndian.AppendUint32(b, uint32(from)<<16|uint32(to))
		}
	}
	return GroupSet{string(b)}
}

func (s GroupSet) ranges(yield func(from, to int) bool) {
	for b := s.bounds; b != ""; b = b[4:] {
		if !yield(int(b[0])<<8|int(b[1]), int(b[2])<<8|int(b[3])) {
			return
		}
	}
}

// All yields the key groups in ascending order.
func (s GroupSet) All(yield func(functions.KeyGroup) bool) {
	for from, to := range s.ranges {
		for group := from; group < to; group++ {
			if !yield(functions.KeyGroup(group)) {
				return
			}
		}
	}
}

// IsZero reports whether the set is empty.
func (s GroupSet) IsZero() bool { return s.bounds == "" }

// Len returns the number of key groups.
func (s GroupSet) Len() int { return s.within(0, functions.MaxKeyGroups) }

// Has reports whether a key group is in the set.
func (s GroupSet) Has(group functions.KeyGroup) bool { return s.within(int(group), int(group)+1) > 0 }

// Common returns the number of key groups that are in both sets.
func (s GroupSet) Common(other GroupSet) (n int) {
	for from, to := range other.ranges {
		n += s.within(from, to)
	}
	return n
}

func (s GroupSet) within(low, high int) (n int) {
	for from, to := range s.ranges {
		n += max(min(to, high)-max(from, low), 0)
	}
	return n
}

// MarshalText implements encoding.TextMarshaler.
func (s GroupSet) MarshalText() (text []byte, _ error) {
	for from, to := range s.ranges {
		if text != nil {
			text = append(text, ',')
		}
		text = append(strconv.AppendInt(text, int64(from), 10), '-')
		text = strconv.AppendInt(text, int64(to-1), 10)
	}
	return text, nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *GroupSet) UnmarshalText(text []byte) error {
	var ranges [][2]int
	for part := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == ',' }) {
		a, b, _ := strings.Cut(part, "-")
		first, errFirst := strconv.Atoi(a)
		last, errLast := strconv.Atoi(b)
		if errFirst != nil || errLast != nil || first > last || last >= functions.MaxKeyGroups {
			return fmt.Errorf("invalid range of key groups %q", part)
		}
		ranges = append(ranges, [2]int{first, last + 1})
	}
	*s = setOf(ranges)
	return nil
}

// Only returns a copy of m without the bases and deltas that hold none of the key groups. It is
// valid only for reading those key groups.
func (m *Manifest) Only(groups GroupSet) *Manifest {
	view := *m
	view.Bases, view.Deltas = holding(m.Bases, groups), holding(m.Deltas, groups)
	return &view
}

// holding returns the files that may hold any of the key groups.
func holding(refs []FileRef, groups GroupSet) (found []FileRef) {
	for _, ref := range refs {
		if ref.Groups.IsZero() || ref.Groups.Common(groups) > 0 {
			found = append(found, ref)
		}
	}
	return found
}
