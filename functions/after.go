package functions

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// after reads the field "after" of the ingress, schedule or webhook with an ID.
func (p *parsing) after(o *object, id string) {
	names := o.field("after").doc("Ingresses whose initial data must be processed first.").texts()
	if len(names) == 0 {
		return
	}
	if p.job.InputsAfter == nil {
		p.job.InputsAfter = map[string][]string{}
	}
	p.job.InputsAfter[id] = names
}

// Awaited returns the sorted IDs of the ingresses that another input or HTTP requests wait for.
func (j *Job) Awaited() []string {
	ids := slices.Clone(j.HTTP.After)
	for _, names := range j.InputsAfter {
		ids = append(ids, names...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// checkLoadOrder refuses any "after" that would hold its input forever.
func (j *Job) checkLoadOrder(f *findings) {
	if len(j.InputsAfter)+len(j.HTTP.After) == 0 {
		return
	}
	inputs, paths, counts := map[string]Connector{}, map[string]string{}, map[ConnectorRole]int{}
	for _, c := range j.Connectors() {
		if c.Role != EgressRole {
			inputs[c.ID], paths[c.ID] = c, fmt.Sprintf("%s[%d].after", c.Role.list(), counts[c.Role])
			counts[c.Role]++
		}
	}
	checkAwaited(f, "http.after", j.HTTP.After, inputs)
	visited := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(j.InputsAfter)) {
		if paths[id] == "" {
			f.add("inputsAfter", "deploy the job from module.yaml", "the job has no input %.200q", id)
			continue
		}
		checkAwaited(f, paths[id], j.InputsAfter[id], inputs)
		if cycle := j.findCycle(nil, id, visited); cycle != nil {
			f.add(paths[cycle[0]], "remove after from the ingress that must load first", "after forms a cycle: %.400s", strings.Join(cycle, " waits for "))
		}
	}
}

func checkAwaited(f *findings, path string, names []string, inputs map[string]Connector) {
	tooMany(f, path, len(names))
	seen := map[string]string{}
	for i, name := range names {
		at := fmt.Sprintf("%s[%d]", path, i)
		unique(f, seen, at, "ingress", name)
		c, known := inputs[name]
		if !known {
			f.add(at, "use the id of one of this job's ingresses", "after names the unknown ingress %.200q", name)
		} else if kind, err := c.Declaration(); err == nil && !kind.Loads && !kind.Bounded {
			f.add(at, "name an ingress that reads a topic, stream, file or table", "%s has no initial data to wait for", c)
		}
	}
}

// findCycle continues a depth-first search from the end of path to id, and returns the first cycle.
func (j *Job) findCycle(path []string, id string, visited map[string]bool) []string {
	if visited[id] {
		if i := slices.Index(path, id); i >= 0 {
			return append(path[i:], id)
		}
		return nil
	}
	visited[id], path = true, append(path, id)
	for _, name := range j.InputsAfter[id] {
		if cycle := j.findCycle(path, name, visited); cycle != nil {
			return cycle
		}
	}
	return nil
}
