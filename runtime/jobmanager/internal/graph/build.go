package graph

import (
	"cmp"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

type builder struct {
	view  GraphView
	nodes map[wire.Node]int    // index into view.Nodes
	edges map[[2]wire.Node]int // index into view.Edges
}

// Build returns the graph of a version with the counts in now. If before has earlier counts of the
// same tasks, the graph also has rates.
func Build(v *wire.Version, now, before []wire.TaskLoad) GraphView {
	b := &builder{
		view:  GraphView{Job: v.Job.Name, Version: v.Number, Edges: []GraphEdge{}, Tasks: []GraphTask{}},
		nodes: map[wire.Node]int{}, edges: map[[2]wire.Node]int{},
	}
	b.declare(v)
	for i := range now {
		for _, e := range now[i].Edges {
			if edge := b.edge(e.From, e.To); edge != nil {
				edge.Count += e.Count
				target := &b.view.Nodes[b.nodes[e.To]]
				target.Failures, target.GaveUp = target.Failures+e.Failed, target.GaveUp+e.GaveUp
			}
		}
		if len(before) == len(now) && now[i].Elapsed() > before[i].Elapsed() {
			b.addRates(&now[i], &before[i])
			b.addTimes(&now[i], &before[i])
		}
	}
	slices.SortFunc(b.view.Edges, func(x, y GraphEdge) int { return cmp.Or(cmp.Compare(x.From, y.From), cmp.Compare(x.To, y.To)) })
	return b.view
}

func at(kind wire.NodeKind, index int) wire.Node { return wire.Node{Kind: kind, Index: uint16(index)} }

// declare adds all nodes, and the edges that the specification fixes.
func (b *builder) declare(v *wire.Version) {
	function := func(name functions.TypeName) wire.Node {
		if v.Job.EndpointFor(name) != nil {
			name = name.AnyName()
		}
		return at(wire.NodeFunction, slices.Index(v.Dictionary.Functions, name))
	}
	for i := range v.Job.Modules {
		for _, f := range v.Job.Modules[i].Description.Functions {
			kind := "function"
			if f.Step {
				kind = "step"
			} else if f.Workflow != nil {
				kind = "workflow"
			}
			b.node(function(f.Type), kind, f.Type.String())
		}
	}
	for i := range v.Job.Ingresses {
		in, id := &v.Job.Ingresses[i], at(wire.NodeIngress, i)
		node := b.node(id, "ingress", in.ID)
		for _, t := range in.Topics {
			node.Topics = append(node.Topics, t.Topic+t.Pattern)
			last := id
			for _, step := range t.Steps {
				b.edge(last, function(step))
				last = function(step)
			}
			for _, target := range t.Targets {
				b.edge(last, function(target))
			}
		}
	}
	for i, s := range v.Job.Schedules {
		b.node(at(wire.NodeSchedule, i), "schedule", s.ID)
		b.edge(at(wire.NodeSchedule, i), function(s.Target))
	}
	for i := range v.Job.Services {
		b.node(at(wire.NodeService, i), "service", v.Job.Services[i].ID)
	}
	b.node(at(wire.NodeHTTP, 0), "http", "calls")
	for i, e := range v.Job.Egresses {
		b.node(at(wire.NodeEgress, i), "egress", e.ID).Topics = e.Topics
	}
}

// node adds a node. The result is valid until the next call.
func (b *builder) node(id wire.Node, kind, name string) *GraphNode {
	b.nodes[id] = len(b.view.Nodes)
	b.view.Nodes = append(b.view.Nodes, GraphNode{ID: kind + ":" + name, Kind: kind, Name: name})
	return &b.view.Nodes[b.nodes[id]]
}

// edge finds or adds an edge. It returns nil if a module swap has removed one of its nodes.
func (b *builder) edge(from, to wire.Node) *GraphEdge {
	source, hasSource := b.nodes[from]
	target, hasTarget := b.nodes[to]
	if !hasSource || !hasTarget {
		return nil
	}
	key := [2]wire.Node{from, to}
	if _, known := b.edges[key]; !known {
		b.edges[key] = len(b.view.Edges)
		b.view.Edges = append(b.view.Edges, GraphEdge{From: b.view.Nodes[source].ID, To: b.view.Nodes[target].ID})
	}
	return &b.view.Edges[b.edges[key]]
}

func (b *builder) addRates(now, before *wire.TaskLoad) {
	seconds := (now.Elapsed() - before.Elapsed()).Seconds()
	b.view.Seconds = max(b.view.Seconds, seconds)
	for i, e := range now.Edges {
		if i < len(before.Edges) { // a task only appends edges
			e.Count -= before.Edges[i].Count
		}
		if edge, rate := b.edge(e.From, e.To), float64(e.Count)/seconds; edge != nil {
			edge.Rate += rate
			b.view.Nodes[b.nodes[e.From]].OutRate += rate
			b.view.Nodes[b.nodes[e.To]].InRate += rate
		}
	}
}

func (b *builder) addTimes(now, before *wire.TaskLoad) {
	elapsed := float64(now.Elapsed() - before.Elapsed())
	task := GraphTask{Task: now.Task, Busy: float64(now.Busy-before.Busy) / elapsed, Backpressure: float64(now.Backpressured-before.Backpressured) / elapsed}
	b.view.Tasks = append(b.view.Tasks, task)
	fuel, total := slices.Clone(now.Fuel), 0.0
	for id := range fuel {
		if id < len(before.Fuel) {
			fuel[id] -= before.Fuel[id]
		}
		total += float64(fuel[id])
	}
	for id, i := range b.nodes {
		switch node := &b.view.Nodes[i]; {
		case id.Kind == wire.NodeIngress || id.Kind == wire.NodeSchedule:
			node.Backpressure = max(node.Backpressure, task.Backpressure)
		case id.Kind == wire.NodeFunction && int(id.Index) < len(fuel) && total > 0:
			node.Busy = max(node.Busy, task.Busy*float64(fuel[id.Index])/total)
		}
	}
}
