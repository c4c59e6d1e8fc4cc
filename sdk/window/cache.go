package window

const (
	// maxCacheBytes limits a Cache. Addresses that do not fit read all their panes at each firing.
	maxCacheBytes = 8 << 20
	// maxOverlapBytes limits one address, and so the size of a part that cannot be split.
	maxOverlapBytes = 64 << 10
	// minCachedSlides is the number of slides per window below which few reads would be saved.
	minCachedSlides = 8
)

// Cache holds the panes that an address's next sliding window shares with the previous one, so that
// a firing reads only the newest panes (Nexmark's sliding mode). It is a copy of stored data, and
// may be discarded at any time. It must be discarded if anything but its Operator changes panes.
type Cache struct {
	// State and Key identify the address of the Operator's Store.
	State uint16
	Key   []byte

	overlaps map[cacheKey]overlap
	bytes    int
	before   int64 // every cached pane ends at or before this time
}

type cacheKey struct {
	state uint16
	key   string
}

// overlap is the panes of a window, except those of its last slide.
type overlap struct {
	end   int64 // of the window
	panes []cachedPane
	data  []byte // the Data of each pane, after a comma
}

type cachedPane struct {
	number int64
	size   int // in overlap.data
}

// size estimates the memory that v takes as the address's overlap.
func (c *Cache) size(v overlap) int {
	const entryBytes, paneBytes = 128, 16
	return entryBytes + len(c.Key) + 2*(paneBytes*len(v.panes)+len(v.data)) // append doubles slices
}

// forget removes the address's overlap.
func (c *Cache) forget() {
	if v, ok := c.overlaps[cacheKey{c.State, string(c.Key)}]; ok {
		c.bytes -= c.size(v)
		delete(c.overlaps, cacheKey{c.State, string(c.Key)})
	}
}

// invalidate forgets the address's overlap if it may cover a pane that has changed.
func (c *Cache) invalidate(p *Pane) {
	if c != nil && p.First < c.before {
		c.forget()
	}
}

// take removes and returns the overlap of a timer's window. It is empty if none is cached.
func (c *Cache) take(t Timer) overlap {
	if c == nil || t.Action == Early {
		return overlap{}
	}
	v := c.overlaps[cacheKey{c.State, string(c.Key)}]
	if t.ID >= v.end { // earlier windows remove none of its panes
		c.forget()
	}
	if t.ID != v.end || t.Action != OnTime {
		return overlap{}
	}
	return v
}

// cacheOverlap caches the panes numbered next or higher of a window that has fired on time. The
// window consists of v and then panes.
func (o *Operator) cacheOverlap(end, next int64, v overlap, panes []Pane) {
	c := o.Cache
	if c == nil || o.Spec.Size/o.Spec.Slide < minCachedSlides {
		return
	}
	if len(v.panes) == 0 && c.bytes+maxOverlapBytes > maxCacheBytes {
		return
	}
	for i := range panes {
		p := &panes[i]
		// The next firing needs more than Data if there are chunks or an early firing to cancel.
		if p.Chunks > 0 || p.Early > o.Now || c.size(v)+len(p.Data) > maxOverlapBytes {
			return
		}
		v.panes = append(v.panes, cachedPane{p.Number, 1 + len(p.Data)})
		v.data = append(append(v.data, ','), p.Data...)
	}
	for len(v.panes) > 0 && v.panes[0].number < next {
		v.panes, v.data = v.panes[1:], v.data[v.panes[0].size:]
	}
	c.forget()
	if len(v.panes) == 0 || c.bytes+c.size(v) > maxCacheBytes {
		return
	}
	if c.overlaps == nil {
		c.overlaps = map[cacheKey]overlap{}
	}
	v.end = end + o.Spec.Slide
	c.overlaps[cacheKey{c.State, string(c.Key)}] = v
	c.bytes, c.before = c.bytes+c.size(v), max(c.before, end)
}
