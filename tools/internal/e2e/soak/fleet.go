package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
)

// fleetSize exceeds the cluster's slots, so jobs must sleep for others to run.
const fleetSize = 50

// A job's events and deltas take about 100 wakes to reach their limits, and would look like a leak until
// then. So the first job wakes often enough to get there during the warm-up, and the others are replaced
// after meanLife requests on average.
const (
	veteranEvery = 3 // requests
	meanLife     = 3
)

const purseDocument = `{kind: weir.v1/job, spec: {name: %[1]s, namespace: %[1]s, restart: {maxDelay: 2s}, %[3]s}}
---
{kind: weir.v1/module, spec: {file: %[2]s.wasm, limits: {time: 1s}}}
`

// purse is a job of guest/purse in its own namespace, with the balance that it must have.
type purse struct {
	client
	name, settings    string
	balance, deposits int
}

func (p *purse) deploy(ctx context.Context, module string) error {
	if err := os.WriteFile(p.cluster.path(p.name+".yaml"), fmt.Appendf(nil, purseDocument, p.name, module, p.settings), 0o600); err != nil {
		return err
	}
	return p.apply(ctx, "deploy -f "+p.name+".yaml")
}

// expect sends a request to one of the job's functions, and compares the whole response.
func (p *purse) expect(ctx context.Context, r request, want int) error {
	r.path = "/n/" + p.name + "/in/purse/" + r.path
	got, err := p.do(ctx, r)
	if err == nil && got != fmt.Sprint(want) {
		return fmt.Errorf("%s: got %q, want %d", r.path, got, want)
	}
	return err
}

// deposit pays in 1 cent, which the current version multiplies by factor.
func (p *purse) deposit(ctx context.Context, factor int) error {
	p.deposits++
	p.balance += factor
	return p.expect(ctx, request{path: "deposit/ann", body: "1", header: map[string]string{"Idempotency-Key": fmt.Sprint(p.deposits)}}, p.balance)
}

// fleet is many small jobs that sleep between requests.
type fleet struct {
	client
	random   *rand.Rand
	jobs     []*purse
	requests int
	replaced int
}

func (f *fleet) setUp(ctx context.Context) error {
	for i := range fleetSize {
		p := &purse{client: f.client, name: fmt.Sprint("small", i), settings: "autoscale: {min: 0, max: 1, idleAfter: 2s}"}
		if err := p.deploy(ctx, "correct"); err != nil {
			return err
		}
		f.jobs = append(f.jobs, p)
	}
	return f.callAll(ctx)
}

func (f *fleet) callOne(ctx context.Context) error {
	f.requests++
	if f.requests%veteranEvery == 0 {
		return f.jobs[0].deposit(ctx, 1)
	}
	p := f.jobs[1+f.random.IntN(len(f.jobs)-1)]
	if err := p.deposit(ctx, 1); err != nil || f.random.IntN(meanLife) > 0 {
		return err
	}
	p.balance = 0
	f.replaced++
	return p.recreateJob(ctx, p.name)
}

func (f *fleet) callAll(ctx context.Context) error {
	for _, p := range f.jobs {
		f.requests++
		if err := p.deposit(ctx, 1); err != nil {
			return err
		}
	}
	return nil
}
