package functions

import (
	"slices"
	"strings"
)

// A state whose type changes is a new one, with a number of its own. What it was before keeps its number and its values, under the name that FormerName makes, and
// a function that declares both moves the values of a key over when it is called for it.

// FormerName is the name of a state that had another type, or, without a type, of one that is there no more: no function can declare that.
func FormerName(name, kind string) string { return name + ":" + kind }

// Former tells that a state is what another one of the function was before; of is that one's name.
func (s *StateSpec) Former() (of string, ok bool) {
	of, _, ok = strings.Cut(s.Name, ":")
	return of, ok
}

// MigratesTo returns the map or list in which the entries of the named one end up, or "" if they
// do not migrate.
func (f *FunctionSpec) MigratesTo(name string) (last string) {
	for range f.States { // an invalid description may have a cycle
		at := slices.IndexFunc(f.States, func(s StateSpec) bool { return s.Name == name })
		if at < 0 || f.States[at].Into == "" {
			return last
		}
		name, last = f.States[at].Into, f.States[at].Into
	}
	return ""
}

// entriesMigrate reports whether the entries of one type of collection can migrate to another.
func entriesMigrate(from, to string) bool {
	before, _, _ := MapType(from)
	after, _, _ := MapType(to)
	own := func(kind string) bool { return strings.HasPrefix(kind, "map[") || strings.HasPrefix(kind, "list[") }
	return own(from) && own(to) && before == after
}

// converts tells that a function can make new values of a state out of those that it had with another type. types are what the job has already: a former self with the new
// type may have values that were never moved, and that no function could declare any more.
func (f *FunctionSpec) converts(state *StateSpec, was string, types map[StateKey]string) bool {
	former := FormerName(state.Name, DeclaredType(was))
	_, back := types[StateKey{f.Type, FormerName(state.Name, state.Type)}]
	return !back && slices.ContainsFunc(f.States, func(s StateSpec) bool { return s.Name == former && s.kept() == was })
}

// makeFormer gives states that have another type in a function from now on the names under which it declares what they were.
func (d *Dictionary) makeFormer(f *FunctionSpec, states map[StateKey]int) {
	for i := range f.States {
		of, former := f.States[i].Former()
		was, now := StateKey{f.Type, of}, StateKey{f.Type, f.States[i].Name}
		at, known := states[was]
		if _, moved := states[now]; !former || !known || moved || d.Types[at] != "" && d.Types[at] != f.States[i].kept() {
			continue
		}
		d.States[at], d.Types[at] = now, f.States[i].kept()
		delete(states, was)
		states[now] = at
	}
}

// Rename gives the states of an older dictionary the names that they have in this one; ok is false when it is that of another job.
func (d *Dictionary) Rename(older *Dictionary) (renamed Dictionary, ok bool) {
	renamed = Dictionary{Functions: older.Functions, States: slices.Clone(older.States), Types: older.Types, DroppedFields: older.DroppedFields, History: older.History}
	for i := range min(len(d.States), len(older.States)) {
		now, _, _ := strings.Cut(d.States[i].State, ":")
		was, _, _ := strings.Cut(older.States[i].State, ":")
		if now != was || d.States[i].Function != older.States[i].Function {
			return renamed, false
		}
		renamed.States[i] = d.States[i]
	}
	return renamed, true
}

// Without is the dictionary of a version that never ran, for those after it: what it has added or changed has no values, and its names are free. Its numbers are not.
func (d *Dictionary) Without(before *Dictionary) Dictionary {
	next := Dictionary{Functions: d.Functions, States: slices.Clone(d.States), Types: slices.Clone(d.Types), DroppedFields: d.DroppedFields, History: before.History}
	for i := copy(next.States, before.States); i < len(next.States); i++ {
		next.States[i].State = FormerName(next.States[i].State, "")
	}
	copy(next.Types, before.Types)
	return next
}

// Drop frees the name of a state. Its number is among those of Dropped from then on.
func (d *Dictionary) Drop(state StateKey) Dictionary {
	next := Dictionary{Functions: d.Functions, States: slices.Clone(d.States), Types: d.Types, DroppedFields: d.DroppedFields, History: d.History}
	if at := slices.Index(next.States, state); at >= 0 {
		next.States[at].State = FormerName(state.State, "")
	}
	return next
}

// Dropped are the numbers that a state had each time when its name was freed.
func (d *Dictionary) Dropped(state StateKey) (ids []uint16) {
	for i, s := range d.States {
		if s == (StateKey{state.Function, FormerName(state.State, "")}) {
			ids = append(ids, uint16(i))
		}
	}
	return ids
}

// Declares says whether a function of the job has that state.
func (j *Job) Declares(state StateKey) bool { return slices.Contains(j.states(), state) }

// Retyped names the states to which the next version of a job gives another type.
func Retyped(old, next *Job) (names []string) {
	for _, state := range Dropped(next, old) {
		if of, _, former := strings.Cut(state.State, ":"); former && slices.Contains(old.states(), StateKey{state.Function, of}) {
			names = append(names, state.Function.String()+" "+of)
		}
	}
	return names
}

// replaced tells that a state which had this type has another by now, or was dropped by name. An empty dictionary knows of none.
func (d *Dictionary) replaced(state StateKey, kind string) bool {
	at := slices.Index(d.States, state)
	if at < 0 {
		return len(d.States) > 0
	}
	return at < len(d.Types) && d.Types[at] != "" && d.Types[at] != kind
}

func checkFormer(f *findings, path string, spec *FunctionSpec, state *StateSpec) {
	of, former := state.Former()
	if !former {
		return
	}
	at := slices.IndexFunc(spec.States, func(s StateSpec) bool { return s.Name == of })
	switch {
	case state.Name != FormerName(of, state.Type) || state.Into == "" && strings.Contains(state.Type, "["):
		f.add(path, "", "state %q of function %s is %s; a migration source must be a value state named STATE:TYPE, or name its target", state.Name, spec.Type, state.Type)
	case at < 0 || spec.States[at].Type == state.Type:
		f.add(path, "declare the target state with a different type", "state %q of function %s is the migration source of %q, which is not declared", state.Name, spec.Type, of)
	}
}

func checkInto(f *findings, path string, spec *FunctionSpec, state *StateSpec) {
	if state.Into == "" {
		return
	}
	at := slices.IndexFunc(spec.States, func(s StateSpec) bool { return s.Name == state.Into })
	shares := func(s StateSpec) bool { return s.Into == state.Into && s.Name != state.Name }
	switch {
	case at < 0 || !slices.Contains(spec.Moves, state.Name) || spec.MigratesTo(state.Name) == "" || slices.ContainsFunc(spec.States, shares):
		f.add(path, "", "state %q of function %s migrates into %q; migrations must form a chain of declared states, whose sources are in moves", state.Name, spec.Type, state.Into)
	case !entriesMigrate(state.Type, spec.States[at].Type):
		f.add(path, copyAdvice, "state %q of function %s cannot migrate from %s to %s", state.Into, spec.Type, state.Type, spec.States[at].Type)
	}
}
