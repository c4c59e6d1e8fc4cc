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

// temporalTask is the part of an isolatedTask that alternates Weir, an optional baseline and Temporal.
type temporalTask struct {
	System           temporalSystem
	Binaries, Guests []string // in the order of binaryNames
	Rounds           int
}

// turn is one system's pass over one workflow.
type turn struct{ system, workflow string }

// roundRates has the runs per CPU-second of each round, by system and workflow.
type roundRates map[string]map[string][]float64

// runTemporal builds every program, which needs the network, and measures without it.
func (c *contest) runTemporal(ctx context.Context, baseline string, rounds int, publish bool) error {
	if c.seconds < 1 {
		return errors.New("-temporal needs -seconds to be at least 1")
	}
	temporal, err := prepareTemporal(ctx, c.cache)
	if err != nil {
		return err
	}
	versions, versionErr := temporal.versions(ctx)
	weirs, err := c.buildWithEach(ctx, goGuests+"workflows", baseline)
	if err := errors.Join(versionErr, err); err != nil {
		return err
	}
	part := &temporalTask{System: temporal, Rounds: rounds}
	for _, w := range weirs {
		part.Binaries, part.Guests = append(part.Binaries, w.binary), append(part.Guests, w.module)
	}
	var rates roundRates
	if err := (isolatedTask{Temporal: part, Dir: c.dir, Seconds: c.seconds, Tasks: c.tasks}).run(ctx, &rates); err != nil {
		return err
	}
	r := page.TemporalRun{
		Versions: "weir " + c.version + ", " + versions, Machine: page.Machine(), Weir: median(rates[weirName][requestSteps]),
		Activities: median(rates[temporalName][requestSteps]), LocalActivities: median(rates[temporalName][localSteps]),
	}
	fmt.Printf("%s\nmedian runs per CPU-second: Weir %.0f, activities %.1f (%.1fx), local activities %.1f (%.1fx)\n",
		r.Versions, r.Weir, r.Activities, r.Weir/r.Activities, r.LocalActivities, r.Weir/r.LocalActivities)
	for workflow, old := range rates[binaryNames[1]] {
		var ratios []float64
		for i, rate := range rates[weirName][workflow] {
			ratios = append(ratios, rate/old[i])
		}
		fmt.Printf("%s, Weir / baseline: median %.3f of %.2f\n", workflow, median(ratios), ratios)
	}
	if !publish {
		return nil
	}
	return storeResult(temporalName, r)
}

// measureTemporal keeps all servers running, so that short turns can follow each other closely.
func measureTemporal(ctx context.Context, t isolatedTask) (_ roundRates, err error) {
	service := httptest.NewServer(http.HandlerFunc(increment))
	defer service.Close()
	temporal, err := t.Temporal.System.start(ctx, t.Dir, service.URL)
	if err != nil {
		return nil, err
	}
	servers, rates := map[string]workflowServer{temporalName: temporal}, roundRates{temporalName: {}}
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
		slices.Reverse(weirs) // so that neither always follows Temporal
		for _, u := range append(turns, turn{temporalName, requestSteps}, turn{temporalName, localSteps}) {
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
