package deployplan

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
)

// maxValueBytes limits a value in a Change. A module's digest fits.
const maxValueBytes = 120

// kinds is the order of a plan's changes.
var kinds = []string{"module", "function", "handler", "state", "ingress", "schedule", "webhook", "egress", "service", "setting"}

// part names something that a job can gain or lose.
type part struct{ kind, name string }

// ownSettings is the part with the settings that belong to no other.
var ownSettings = part{kind: "setting"}

// compare lists the differences between two versions. A new job has only added parts.
func compare(current, next *functions.Job) []Change {
	before, after := map[part]settings{}, partsOf(next, nil)
	if current == nil {
		delete(after, ownSettings)
	} else {
		before = partsOf(current, next)
		addDescribed(before, current, next)
	}
	addDescribed(after, next, current)
	changes := []Change{}
	for _, p := range union(before, after, func(a, b part) int {
		return cmp.Or(slices.Index(kinds, a.kind)-slices.Index(kinds, b.kind), cmp.Compare(a.name, b.name))
	}) {
		switch {
		case before[p] == nil:
			changes = append(changes, Change{Action: Added, Kind: p.kind, Name: p.name})
		case after[p] == nil:
			changes = append(changes, Change{Action: Removed, Kind: p.kind, Name: p.name})
		default:
			changes = append(changes, compareSettings(p, before[p], after[p])...)
		}
	}
	return changes
}

func compareSettings(p part, before, after settings) (changes []Change) {
	for _, path := range union(before, after, cmp.Compare) {
		from, had := before[path]
		to, has := after[path]
		if from == to || !had && to.zero || !has && from.zero {
			continue
		}
		c := Change{Action: Changed, Kind: p.kind, Name: p.name, Setting: path, Hidden: from.hidden || to.hidden}
		if !c.Hidden {
			c.From, c.To = shorten(from.text, maxValueBytes), shorten(to.text, maxValueBytes)
		}
		if p == ownSettings {
			c.Name, c.Setting = path, ""
			switch {
			case !had || from.zero && from.text == "":
				c.Action = Added
			case !has || to.zero && to.text == "":
				c.Action = Removed
			}
		}
		changes = append(changes, c)
	}
	return changes
}

// union returns the sorted keys of two maps.
func union[K comparable, V any](a, b map[K]V, order func(K, K) int) []K {
	both := maps.Clone(a)
	maps.Copy(both, b)
	return slices.SortedFunc(maps.Keys(both), order)
}

// partsOf splits a job into its parts. If next is set, modules have the names of their successors there.
func partsOf(job, next *functions.Job) map[part]settings {
	parts := map[part]settings{}
	for _, m := range job.Modules {
		name := m.File
		if next != nil {
			name = successor(&m, job, next)
		}
		for parts[part{"module", name}] != nil { // a job in JSON need not give its modules distinct files
			name += "'"
		}
		addModule(parts, name, m)
	}
	for _, in := range job.Ingresses {
		parts[part{"ingress", in.ID}] = settingsOf(in)
	}
	for _, s := range job.Schedules {
		parts[part{"schedule", s.ID}] = settingsOf(s)
	}
	for _, w := range job.Webhooks {
		parts[part{"webhook", w.ID}] = settingsOf(w)
	}
	for _, e := range job.Egresses {
		parts[part{"egress", e.ID}] = settingsOf(e)
	}
	for _, s := range job.Services {
		parts[part{"service", s.ID}] = settingsOf(s)
	}
	rest := *job
	rest.Modules, rest.Ingresses, rest.Schedules, rest.Webhooks, rest.Egresses, rest.Services = nil, nil, nil, nil, nil, nil
	parts[ownSettings] = settingsOf(rest)
	return parts
}

// successor returns the file of the module that replaces m: the same file if next has it, or else a
// new one with any of its functions. A module that is deployed over HTTP has its digest as its file.
func successor(m *functions.Module, job, next *functions.Job) string {
	hasFile := func(j *functions.Job, file string) bool {
		return slices.ContainsFunc(j.Modules, func(other functions.Module) bool { return other.File == file })
	}
	if hasFile(next, m.File) {
		return m.File
	}
	for i := range next.Modules {
		n := &next.Modules[i]
		shared := slices.ContainsFunc(n.Types(), func(t functions.TypeName) bool { return slices.Contains(m.Types(), t) })
		if shared && !hasFile(job, n.File) {
			return n.File
		}
	}
	return m.File
}

// addModule adds a module with its functions. The rest of its description follows from its digest.
func addModule(parts map[part]settings, name string, m functions.Module) {
	description, edition := m.Description, m.Edition()
	m.Description = nil
	if m.File == m.Digest {
		m.File = ""
	}
	endpoints := m.Endpoints
	m.Endpoints = slices.Clone(endpoints)
	for i := range m.Endpoints {
		m.Endpoints[i].Types = nil // see addDescribed
	}
	module := settingsOf(m)
	module["edition"] = value{text: strconv.Itoa(int(edition))}
	for i, e := range endpoints {
		at, replies := "endpoints["+strconv.Itoa(i)+"].", endpointurl.Replies(e.URL)
		module[at+"url"] = value{text: endpointurl.Template(e.URL), hidden: true}
		module[at+"replies"] = value{text: strconv.FormatBool(replies), zero: !replies}
		module[at+"protocol"] = value{text: "statefun", zero: true}
		if endpointurl.Extended(e.URL) {
			module[at+"protocol"] = value{text: "weir"}
		}
		if e.Described() {
			module[at+"types"] = value{text: e.Types.Hash}
		}
	}
	parts[part{"module", name}] = module
	if description == nil {
		return
	}
	for _, f := range description.Functions {
		for _, h := range f.Handlers {
			parts[part{"handler", f.Type.String() + "#" + h.Name}] = settingsOf(h)
		}
		for _, s := range f.States {
			parts[part{"state", f.Type.String() + " " + s.Name}] = settingsOf(s)
		}
		f.Handlers, f.States = nil, nil
		function := settingsOf(f)
		function["module"] = value{text: name}
		parts[part{"function", f.Type.String()}] = function
	}
}
