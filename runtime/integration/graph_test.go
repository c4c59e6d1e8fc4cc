package integration_test

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestTheGraphHasObservedEdgesRatesAndBusyTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{
			{Type: "t/a", Run: func(c *runtimetest.Call) error { c.Send("t/b", c.Key, c.Value); return nil }},
			{Type: "t/b", Run: func(c *runtimetest.Call) error {
				time.Sleep(10 * time.Millisecond)
				c.Spend(1e6)
				c.Put("out", c.Key, c.Value)
				return nil
			}},
		})
		c.Deploy(c.Job("job", "v1", 2, "t/a"))
		expect := func(want ...jobmanager.GraphEdge) jobmanager.GraphView {
			t.Helper()
			g, err := c.Jobs.Graph(t.Context(), "job")
			if err != nil || !slices.Equal(g.Edges, want) {
				t.Fatalf("edges %v, %v; want %v", g.Edges, err, want)
			}
			return g
		}
		c.Call("t/b", "ann", "x")
		edges := []jobmanager.GraphEdge{
			{From: "function:t/a", To: "function:t/b"},
			{From: "function:t/b", To: "egress:out", Count: 1},
			{From: "http:calls", To: "function:t/b", Count: 1},
			{From: "ingress:in", To: "function:t/a"},
		}
		expect(edges[1:]...)
		feed(c, 0, 100)
		time.Sleep(2 * time.Second)
		for _, i := range []int{0, 1, 3} {
			edges[i].Count, edges[i].Rate = edges[i].Count+100, 50
		}
		g := expect(edges...)
		if busy := g.Tasks[0].Busy + g.Tasks[1].Busy; math.Abs(busy-0.5) > 0.01 || g.Nodes[1].InRate != 50 || g.Nodes[0].Busy+g.Nodes[1].Busy < 0.24 {
			t.Errorf("%+v", g)
		}
		if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		for i := range edges {
			edges[i].Rate = 0
		}
		expect(edges...)
	})
}
