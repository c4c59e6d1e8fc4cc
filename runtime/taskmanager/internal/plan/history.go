package plan

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored/history"
)

// History says how a function records the invocations of its keys.
type History struct {
	functions.HistoryLimit
	Period uint64 // see functions.Dictionary.History
}

// HistoryOf returns the History of a stored address, or nil.
func (f *Function) HistoryOf(key []byte) *History {
	if f.RemoteHistory == nil {
		return f.History
	}
	name, _ := functions.SplitRemoteKey(key)
	return f.RemoteHistory[string(name)]
}

func (p *Plan) linkHistory(dictionary *functions.Dictionary) {
	p.Expiring = append(p.Expiring, history.State) // entries outlast the setting
	if p.Shadow != nil {                           // its forks would differ in their timestamps
		return
	}
	for _, name := range p.Job.History.Functions {
		t, _ := functions.ParseTypeName(name)
		limit, on := p.Job.HistoryOf(t)
		if !on {
			continue
		}
		h := &History{limit, uint64(dictionary.History[name])}
		if id, known := p.IDs[t.AnyName().String()]; known && p.Job.EndpointFor(t) != nil {
			f := &p.Functions[id]
			if f.RemoteHistory == nil {
				f.RemoteHistory = map[string]*History{}
			}
			f.RemoteHistory[t.Name] = h
		} else if id, known := p.IDs[name]; known {
			p.Functions[id].History = h
		}
		p.HasHistory = true
	}
}
