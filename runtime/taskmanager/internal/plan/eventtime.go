package plan

import "slices"

// Stage is one event-time function, or several whose timers send to each other. The watermarks of a
// stage wait for the timers of all earlier stages.
type Stage struct {
	Functions []uint16
	Cyclic    bool // they also wait for the stage's own earlier timers
}

// InCycle reports whether a function belongs to a cyclic stage.
func (p *Plan) InCycle(id uint16) bool {
	return slices.ContainsFunc(p.EventTime, func(s Stage) bool { return s.Cyclic && slices.Contains(s.Functions, id) })
}

// StageOf returns the index of a function's stage, or -1 if it has no watermark.
func (p *Plan) StageOf(id uint16) int {
	return slices.IndexFunc(p.EventTime, func(s Stage) bool { return slices.Contains(s.Functions, id) })
}

// IsOrdered reports whether a function receives its messages in event-time order.
func (p *Plan) IsOrdered(id uint16) bool {
	return int(id) < len(p.Functions) && p.Functions[id].Order != nil
}

// linkEventTime sorts the event-time functions by their After lists, and otherwise keeps them in
// order of registration.
func (p *Plan) linkEventTime() {
	var declared []uint16
	upstream := map[uint16]map[uint16]bool{}
	for i := range p.Job.Modules {
		for _, spec := range p.Job.Modules[i].Description.Functions {
			if id := p.IDs[spec.Type.String()]; p.Functions[id].EventTime != nil {
				declared, upstream[id] = append(declared, id), map[uint16]bool{}
				p.addUpstream(upstream[id], id)
			}
		}
	}
	placed := map[uint16]bool{}
	var place func(id uint16)
	place = func(id uint16) {
		if placed[id] {
			return
		}
		stage := Stage{Cyclic: upstream[id][id]}
		for _, other := range declared {
			switch {
			case other == id || upstream[id][other] && upstream[other][id]:
				stage.Functions, placed[other] = append(stage.Functions, other), true
			case upstream[id][other]:
				place(other)
			}
		}
		p.EventTime = append(p.EventTime, stage)
	}
	for _, id := range declared {
		place(id)
	}
}

// addUpstream adds the functions that id follows, directly or not.
func (p *Plan) addUpstream(set map[uint16]bool, id uint16) {
	for _, name := range p.Functions[id].EventTime.After {
		if other := p.IDs[name.String()]; !set[other] {
			set[other] = true
			p.addUpstream(set, other)
		}
	}
}
