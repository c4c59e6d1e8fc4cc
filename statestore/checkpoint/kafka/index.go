package kafka

import (
	"maps"
	"slices"
	"strings"
)

// recentBytes limits the cache of small files, where a coordinator finds its previous manifest.
const recentBytes = 4 << 20

// index is the state of partition 0 up to an offset. It depends only on the last record of each
// key, in offset order, so it does not matter which other records have been compacted away.
type index struct {
	next   int64               // the next offset to read
	whole  bool                // it has reached the end of the log at least once
	keys   map[string]*entry   // live records, by key
	names  map[string][]*entry // records other than begun, in offset order
	litter map[string]bool     // names that have garbage records
	begun  map[string]*entry   // multipart writes in progress, by token
	writes map[string]*outcome // this process's writes, by token; passed on to the next index
	recent []*entry            // small files with cached content, oldest first
	bytes  int                 // total size of that content
}

// entry is a record and its offset. Only recent entries keep their content.
type entry struct {
	record
	offset int64
}

// outcome is the result of a write by this process.
type outcome int

const (
	pending outcome = iota // its record has not been read yet
	won
	lost    // the name was taken
	refused // another process aborted it
)

func newIndex(next int64, writes map[string]*outcome) *index {
	return &index{
		next: next, keys: map[string]*entry{}, names: map[string][]*entry{}, litter: map[string]bool{}, begun: map[string]*entry{}, writes: writes,
	}
}

// apply adds a record, unless its offset was already applied. It does not retain value.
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

// outcome returns the result of the file record that was just applied.
func (x *index) outcome(e *entry) outcome {
	switch x.file(e.name) {
	case e:
		return won
	case nil:
		return refused
	}
	return lost
}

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

// look updates x.litter for a name, and forgets a name without records.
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

// file returns the current file with a name, or nil.
func (x *index) file(name string) *entry {
	file, _ := settle(x.names[name])
	return file
}

// settle replays the records of a name. A file record wins if no file exists and its write was not
// aborted. The file then exists until it is deleted. over lists the deleted files.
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
