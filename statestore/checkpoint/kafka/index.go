package kafka

import (
	"maps"
	"slices"
	"strings"
)

// recentBytes of small files are kept in memory: a coordinator looks at the manifest before its own.
const recentBytes = 4 << 20

// index is what the first partition says up to an offset. The records that are the last of their key decide, in the order of their
// offsets, and nothing else does: so it does not matter which of the others compaction has removed already.
type index struct {
	next   int64               // up to where the log was read
	whole  bool                // it has reached the end of the log at least once
	keys   map[string]*entry   // all that is not removed, by key
	names  map[string][]*entry // all but begun writes, by offset
	litter map[string]bool     // names of which there is more than a file
	begun  map[string]*entry   // writes in parts, by token
	writes map[string]*outcome // of this process, by token; shared with the index that takes this one's place
	recent []*entry            // small files with their content, the oldest first
	bytes  int                 // of that
}

// entry is a record and where it stands. The content is there while it is recent.
type entry struct {
	record
	offset int64
}

// outcome is what became of a write of this process.
type outcome int

const (
	pending outcome = iota // its record was not met
	won
	lost    // the name was taken
	refused // it had been given up
)

func newIndex(next int64, writes map[string]*outcome) *index {
	return &index{
		next: next, keys: map[string]*entry{}, names: map[string][]*entry{}, litter: map[string]bool{}, begun: map[string]*entry{}, writes: writes,
	}
}

// apply takes the record at an offset, and passes over one that it took before. Key and value stay the caller's.
func (x *index) apply(offset int64, key string, value []byte) error {
	if offset < x.next {
		return nil
	}
	var r *record
	if word, _, _ := strings.Cut(key, "/"); value != nil && ours(word) {
		var err error
		if r, err = decode(key, value); err != nil {
			return err
		}
	}
	x.remove(key)
	x.next = offset + 1
	if r == nil {
		return nil
	}
	e := &entry{record: r.clone(), offset: offset}
	x.keys[key] = e
	if r.kind == begun {
		x.begun[r.token] = e
		return nil
	}
	x.names[r.name] = append(x.names[r.name], e)
	x.look(r.name)
	if r.kind == small {
		x.remember(e)
	}
	if own := x.writes[r.token]; own != nil && *own == pending {
		*own = x.outcome(e)
	}
	return nil
}

// outcome is what becomes of a file whose record is the last one.
func (x *index) outcome(e *entry) outcome {
	switch x.file(e.name) {
	case e:
		return won
	case nil:
		return refused
	}
	return lost
}

// remove takes a record out.
func (x *index) remove(key string) {
	e := x.keys[key]
	if e == nil {
		return
	}
	delete(x.keys, key)
	if e.kind == begun {
		delete(x.begun, e.token)
		return
	}
	x.names[e.name] = slices.DeleteFunc(x.names[e.name], func(other *entry) bool { return other == e })
	x.look(e.name)
}

// look says whether there is litter of a name.
func (x *index) look(name string) {
	delete(x.litter, name)
	switch entries := x.names[name]; {
	case len(entries) == 0:
		delete(x.names, name)
	case len(entries) > 1 || x.file(name) == nil:
		x.litter[name] = true
	}
}

// remember keeps the content of a small file while it is recent.
func (x *index) remember(e *entry) {
	x.recent, x.bytes = append(x.recent, e), x.bytes+len(e.content)
	for x.bytes > recentBytes {
		x.bytes -= len(x.recent[0].content)
		x.recent[0].content = nil
		x.recent = x.recent[1:]
	}
}

// file is the file of a name, or nil.
func (x *index) file(name string) *entry {
	file, _ := settle(x.names[name])
	return file
}

// settle goes through the records of a name: a file is there that was written while there was none, and had not been given up, until
// it is deleted. over are those that were there.
func settle(entries []*entry) (file *entry, over []*entry) {
	for n, e := range entries {
		switch {
		case e.isFile() && file == nil && !slices.ContainsFunc(entries[:n], func(o *entry) bool { return o.kind == givenUp && o.target == e.token }):
			file = e
		case e.kind == deleted && file != nil && file.token == e.target:
			file, over = nil, append(over, file)
		}
	}
	return file, over
}

// list are the names of files with a prefix, sorted.
func (x *index) list(prefix string) []string {
	var names []string
	for name := range maps.Keys(x.names) {
		if strings.HasPrefix(name, prefix) && x.file(name) != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
