package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"time"

	"github.com/weir-run/weir/tools/internal/bench/page"
)

const (
	temporalName = "temporal"
	// localSteps is requestSteps with Temporal's local activities.
	localSteps = "LocalRequests"
)

// temporalTask is the part of an isolatedTask that alternates Weir with a baseline, Temporal or both.
type temporalTask struct {
	System           *temporalSystem // nil leaves Temporal out
	Binaries, Guests []string        // in the order of binaryNames
	Rounds           int
}

// turn is one system's pass over one workflow.
type turn struct{ system, workflow string }

// roundRates has the runs per CPU-second of each round, by system and workflow.
type roundRates map[string]map[string][]float64

// runTemporal builds every program, which needs the network, and measures without it.
func (c *contest) runTemporal(ctx context.Context, publish bool) error {
	if c.seconds < 1 {
		return errors.New("-temporal needs -seconds to be at least 1")
	}
	temporal, err := prepareTemporal(ctx, c.cache)
	if err != nil {
		return err
	}
	versions, err := temporal.versions(ctx)
	if err != nil {
		return err
	}
	rates, err := c.alternate(ctx, &temporal)
	if err != nil {
		return err
	}
	r := page.TemporalRun{
		Versions: "weir " + c.version + ", " + versions, Machine: page.Machine(), Weir: median(rates[weirName][requestSteps]),
		Activities: median(rates[temporalName][requestSteps]), LocalActivities: median(rates[temporalName][localSteps]),
	}
	fmt.Printf("%s\nmedian runs per CPU-second: Weir %.0f, activities %.1f (%.1fx), local activities %.1f (%.1fx)\n",
		r.Versions, r.Weir, r.Activities, r.Weir/r.Activities, r.LocalActivities, r.Weir/r.LocalActivities)
	if !publish {
		return nil
	}
	return storeResult(temporalName, r)
}

// runWorkflowBaseline compares the three-step workflows with those of the baseline.
func (c *contest) runWorkflowBaseline(ctx context.Context) error {
	if c.seconds < 1 {
		return errors.New("-workflows needs -seconds to be at least 1")
	}
	_, err := c.alternate(ctx, nil)
	return err
}

// alternate measures the systems in turns, and prints Weir's ratios to any baseline.
func (c *contest) alternate(ctx context.Context, temporal *temporalSystem) (rates roundRates, err error) {
	weirs, err := c.buildWithEach(ctx, goGuests+"workflows", c.baseline)
	if err != nil {
		return nil, err
	}
	part := &temporalTask{System: temporal, Rounds: c.rounds}
	for _, w := range weirs {
		part.Binaries, part.Guests = append(part.Binaries, w.binary), append(part.Guests, w.module)
	}
	if err := (isolatedTask{Temporal: part, Dir: c.dir, Seconds: c.seconds, Tasks: c.tasks}).run(ctx, &rates); err != nil {
		return nil, err
	}
	for workflow, old := range rates[binaryNames[1]] {
		var ratios []float64
		for i, rate := range rates[weirName][workflow] {
			ratios = append(ratios, rate/old[i])
		}
		fmt.Printf("%s, Weir / baseline: median %.3f of %.2f\n", workflow, median(ratios), ratios)
	}
	return rates, nil
}

// measureTemporal keeps all servers running, so that short turns can follow each other closely.
func measureTemporal(ctx context.Context, t isolatedTask) (_ roundRates, err error) {
	service := httptest.NewServer(http.HandlerFunc(increment))
	defer service.Close()
	servers, rates := map[string]workflowServer{}, roundRates{temporalName: {}}
	var temporalTurns []turn
	if t.Temporal.System != nil {
		if servers[temporalName], err = t.Temporal.System.start(ctx, t.Dir, service.URL); err != nil {
			return nil, err
		}
		temporalTurns = []turn{{temporalName, requestSteps}, {temporalName, localSteps}}
	}
	defer func() {
		for _, s := range servers {
			err = errors.Join(err, s.stop())
		}
	}()
	weirs := slices.Clone(binaryNames[:len(t.Temporal.Binaries)])
	for i, name := range weirs {
		dir, err := os.MkdirTemp(t.Dir, name)
		if err != nil {
			return nil, err
		}
		w := &weirSystem{binary: t.Temporal.Binaries[i], module: t.Temporal.Guests[i]}
		s, err := w.serveWorkflows(ctx, dir, t.Tasks, service.URL)
		if err != nil {
			return nil, err
		}
		servers[name], rates[name] = s, map[string][]float64{}
	}
	for round := range t.Temporal.Rounds {
		var turns []turn
		for _, workflow := range []string{requestSteps, functionSteps} {
			for _, name := range weirs {
				turns = append(turns, turn{name, workflow})
			}
		}
		slices.Reverse(weirs) // so that neither always comes first
		for _, u := range append(turns, temporalTurns...) {
			r, err := workflowLoad{u.workflow, 3, 64}.measure(ctx, servers[u.system], round, time.Duration(t.Seconds)*time.Second)
			if err != nil {
				return nil, fmt.Errorf("%v: %w; see %s", u, err, t.Dir)
			}
			fmt.Printf("round %d, %v: %.1f runs per CPU-second, %.1f per second\n", round+1, u, r.PerCPUSecond, r.PerSecond)
			rates[u.system][u.workflow] = append(rates[u.system][u.workflow], r.PerCPUSecond)
		}
	}
	return rates, nil
}
