package inputlog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weir-run/weir/router"
)

// Time returns the place of an entry among those of other tasks, in Unix milliseconds. For Progress it
// is the middle of its period, which keeps a long period apart from the entries at both of its ends.
func (e *Entry) Time() int64 {
	if e.Kind == Progress {
		return (e.Accepted + e.Message.Time) / 2
	}
	return e.Accepted
}

// Compactor passes entries on, and joins the Progress of consecutive checkpoints that have nothing
// else. So the log of a job that only reads Kafka stays small. With the flag Known, it joins at most a round.
type Compactor struct {
	Next    func(*Entry) error
	Partial bool // the first checkpoint may have other entries in an earlier file

	checkpoint uint64
	mixed      bool    // checkpoint has other entries
	undecided  []Entry // the Progress of checkpoint, until it is mixed or complete
	joined     Entry
	offsets    map[router.Partition]int64 // of joined; nil if there is none
}

// Add takes the next entry of a scan.
func (c *Compactor) Add(e *Entry) error {
	if e.Checkpoint != c.checkpoint {
		for i := range c.undecided {
			if err := c.join(&c.undecided[i]); err != nil {
				return err
			}
		}
		c.checkpoint, c.mixed, c.undecided = e.Checkpoint, c.Partial && c.checkpoint == 0, c.undecided[:0]
	}
	if e.Kind == Progress && !c.mixed {
		c.undecided = append(c.undecided, *e)
		return nil
	}
	c.mixed = true
	return cmp.Or(c.Flush(), c.Next(e))
}

func (c *Compactor) join(e *Entry) (err error) {
	j := &c.joined
	if (e.Flags|j.Flags)&Known != 0 && (e.Flags != j.Flags || e.Message.Time-j.Accepted > RoundMillis) {
		err = c.flushJoined()
	}
	if c.offsets == nil {
		*j, c.offsets = Entry{Kind: Progress, Flags: e.Flags, Accepted: e.Accepted}, map[router.Partition]int64{}
	}
	j.Checkpoint, j.Accepted, j.Message.Time = e.Checkpoint, min(j.Accepted, e.Accepted), max(j.Message.Time, e.Message.Time)
	for p, offset := range e.Offsets {
		c.offsets[p] = max(c.offsets[p], offset) // a restore rewinds them
	}
	return err
}

func (c *Compactor) flushJoined() error {
	if c.offsets == nil {
		return nil
	}
	for _, p := range slices.SortedFunc(maps.Keys(c.offsets), comparePartitions) {
		c.joined.After = AppendOffset(c.joined.After, p, c.offsets[p])
	}
	c.offsets = nil
	return c.Next(&c.joined)
}

// Flush passes on the Progress after the last other entry.
func (c *Compactor) Flush() error {
	err := c.flushJoined()
	for i := range c.undecided {
		err = cmp.Or(err, c.Next(&c.undecided[i]))
	}
	c.undecided = c.undecided[:0]
	return err
}

// HasTimed reports whether Flush would pass on an entry that is not Untimed.
func (c *Compactor) HasTimed() bool {
	return c.offsets != nil && !c.joined.Untimed() || slices.ContainsFunc(c.undecided, func(e Entry) bool { return !e.Untimed() })
}

// Untimed reports whether e stands for records whose times of reading a replay may not know.
func (e *Entry) Untimed() bool { return e.Kind == Progress && e.Flags&Known == 0 }

func comparePartitions(a, b router.Partition) int {
	return cmp.Or(cmp.Compare(a.Ingress, b.Ingress), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID))
}

// InOrder passes the entries that scan visits to next, with those of each checkpoint sorted by Time.
// The log has them task by task, which is the wrong order for tasks with other key groups.
func InOrder(scan func(visit func(*Entry) error) error, next func(*Entry) error) error {
	var entries []Entry
	flush := func() (err error) {
		slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Time(), b.Time()) })
		for i := 0; i < len(entries) && err == nil; i++ {
			err = next(&entries[i])
		}
		entries = slices.Delete(entries, 0, len(entries))
		return err
	}
	err := scan(func(e *Entry) (err error) {
		if len(entries) > 0 && e.Checkpoint != entries[0].Checkpoint {
			err = flush()
		}
		entries = append(entries, *e)
		return err
	})
	return cmp.Or(err, flush())
}
