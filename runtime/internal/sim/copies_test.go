package sim_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/internal/sim"
)

// output is the record of a counter whose input is seq, when the counter has counted count.
func output(key string, seq, count uint32) sim.Record {
	o := workload.Output{Message: workload.Message{Token: workload.Token{Source: 1, Seq: seq}, From: 1, Number: seq}, Count: count}
	return sim.Record{Key: key, Value: string(o.Append(nil))}
}

// from is output, as somebody else would have caused it.
func from(other uint16, key string, seq, count uint32) sim.Record {
	o := workload.Output{Message: workload.Message{Token: workload.Token{Source: 1, Seq: seq}, From: other, Number: seq}, Count: count}
	return sim.Record{Key: key, Value: string(o.Append(nil))}
}

func TestBadAtLeastOnceOutputIsRefused(t *testing.T) {
	effects := [][]sim.Record{{output("c1", 1, 1), output("c1", 2, 2), output("c1", 3, 3)}, {output("c2", 4, 1), output("c2", 5, 2)}}
	whole := effects[1]
	for _, c := range []struct {
		name    string
		effects [][]sim.Record
		copies  [][]sim.Record
		says    string // empty: it is good
	}{
		{"nothing is owed", nil, nil, ""},
		{"each once", effects, effects, ""},
		{"keys of a partition in turn", [][]sim.Record{{output("c1", 1, 1), output("c2", 4, 1), output("c1", 2, 2)}},
			[][]sim.Record{{output("c2", 4, 1), output("c1", 1, 1), output("c1", 2, 2)}}, ""},
		{"some twice, and again from the first on", effects,
			[][]sim.Record{{output("c1", 1, 1), output("c1", 2, 2), output("c1", 2, 2), output("c1", 1, 1), output("c1", 2, 2), output("c1", 3, 3)}, whole}, ""},
		{"a run that was taken back, with other numbers", effects,
			[][]sim.Record{{output("c1", 2, 1), output("c1", 1, 1), output("c1", 2, 2), output("c1", 3, 3)}, whole}, ""},
		{"the first is lost", effects, [][]sim.Record{{output("c1", 2, 2), output("c1", 3, 3)}, whole}, "is lost, or out of order"},
		{"the last is lost", effects, [][]sim.Record{{output("c1", 1, 1), output("c1", 2, 2)}, whole}, "is lost, or out of order"},
		{"one between is lost", effects, [][]sim.Record{{output("c1", 1, 1), output("c1", 3, 3)}, whole}, "is lost, or out of order"},
		{"all of a key are lost", effects, [][]sim.Record{nil, whole}, "at c1 is lost"},
		{"all are lost", effects, nil, "at c1 is lost"},
		{"two are swapped", effects, [][]sim.Record{{output("c1", 2, 2), output("c1", 1, 1), output("c1", 3, 3)}, whole}, "is lost, or out of order"},
		{"only the run that was taken back is there", effects, [][]sim.Record{{output("c1", 2, 1), output("c1", 1, 2), output("c1", 3, 3)}, whole}, "is lost, or out of order"},
		{"one is at another key", effects, [][]sim.Record{{output("c1", 1, 1), output("c1", 2, 2), output("c1", 3, 3), output("c1", 4, 1)}, whole}, "at c1 is of no effect"},
		{"one is of no input", effects, [][]sim.Record{effects[0], {output("c2", 4, 1), output("c2", 5, 2), output("c2", 6, 3)}}, "at c2 is of no effect"},
		{"one is at a key that has none", effects, [][]sim.Record{effects[0], whole, {output("c3", 1, 1)}}, "at c3 is of no effect"},
		{"one is of another sender", effects, [][]sim.Record{append([]sim.Record{from(2, "c1", 1, 1)}, effects[0]...), whole}, "at c1 is of no effect"},
		{"one is torn", effects, [][]sim.Record{{{Key: "c1", Value: output("c1", 1, 1).Value[:3]}}, whole}, "copy"},
		{"an effect is torn", [][]sim.Record{{{Key: "c1", Value: "?"}}}, nil, "effect"},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := sim.CheckCopies(c.effects, c.copies)
			if (err != nil) != (c.says != "") || err != nil && !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v; want %q", err, c.says)
			}
		})
	}
}
