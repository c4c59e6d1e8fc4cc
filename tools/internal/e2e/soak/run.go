package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/tools/internal/e2e/growth"
	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

// errFinished ends the checkers of a successful run.
var errFinished = errors.New("finished")

// run connects the parts of the test.
type run struct {
	options
	cluster  *cluster
	model    *model.Model
	app      application
	users    users
	tenant   tenant
	fleet    fleet
	undo     undo
	items    items
	profiles profiles
	output   output
	sampler  sampler
	injector injector
	backups  backups

	inputEnded time.Time
	final      state

	end      context.CancelCauseFunc // the first cause is the run's result
	checkers sync.WaitGroup
}

// runTest runs the test on a started cluster, and fills in the report even if it fails.
func runTest(ctx context.Context, c *cluster, summary *report) error {
	samples, err := os.Create(c.path("samples.csv"))
	if err != nil {
		return err
	}
	defer samples.Close()
	listener, err := net.Listen("tcp", c.hosts.address(c.hosts.service, serverPort))
	if err != nil {
		return err
	}
	whole := ctx // outlasts the checkers
	ctx, end := context.WithCancelCause(ctx)
	r := &run{options: summary.options, cluster: c, model: model.New(), backups: backups{cluster: c}, end: end}
	b := &bank{model: r.model, fail: end}
	// Without the timeout, samples would count the idle connections that the last round's backlog opened.
	service := &http.Server{Handler: b.handler(), IdleTimeout: time.Second}
	go func() { end(service.Serve(listener)) }() // ends with Close
	defer service.Close()
	r.app = application{model: r.model, bankURL: "http://" + c.hosts.address(c.hosts.service, frontPort), state: r.state}
	r.users = users{model: r.model}
	r.items = items{database: &c.database, model: r.model, random: rand.New(rand.NewPCG(r.seed, 3))}
	r.fleet = fleet{random: rand.New(rand.NewPCG(r.seed, 4))}
	r.undo = undo{purse: purse{name: "undo", settings: undoSettings}}
	planned := countKinds(plan(r.duration, r.seed))
	r.profiles = profiles{users: &r.users, operator: &r.app.client, model: r.model, count: planned[erase] + planned[purge] + keptProfiles}
	r.sampler = sampler{began: time.Now(), csv: samples, series: map[seriesID]*series{}}
	r.injector = injector{cluster: c, app: &r.app, users: &r.users, bank: b, profiles: &r.profiles, sampler: &r.sampler, counts: map[string]int{}}

	if err := inOrder(ctx, r.setUp, r.startOutput, r.deploy, r.profiles.open, r.startCheckers, r.applyLoad, r.finish); err != nil {
		end(err)
	}
	end(errFinished)
	r.checkers.Wait()
	dump(context.WithoutCancel(ctx), c)

	summary.elapsed, summary.faults, summary.findings = time.Since(r.sampler.began), r.injector.counts, r.sampler.findings()
	summary.totals = r.model.Totals()
	summary.totals["idempotent request"], summary.totals["second tenant's action"] = r.users.replies, r.tenant.checked
	summary.totals["request to a small job"], summary.totals["restore with a replay"] = r.fleet.requests, r.undo.cycles
	summary.totals["replaced small job"], summary.totals["verified backup"] = r.fleet.replaced, len(r.backups.verified)
	if err := context.Cause(ctx); err != errFinished {
		return err
	}
	errs := []error{inOrder(whole, c.checkProcesses, r.restore)}
	summary.totals["payment read again after the backup"] = r.backups.replayed
	for _, f := range summary.findings {
		if f.Verdict == growth.Grows {
			errs = append(errs, fmt.Errorf("%s grew from %.1f to %.1f (%v)", f.Figure, f.Early, f.Late, f.Slope))
		}
	}
	return errors.Join(errs...)
}

func (r *run) setUp(ctx context.Context) error {
	log.Print("building and deploying the modules")
	for _, name := range []string{"flat", "tiered", "noisy", "correct", "faulty"} {
		if err := guest.Build(ctx, r.cluster.path(name+".wasm"), "./tools/internal/e2e/soak/guest/"+name); err != nil {
			return err
		}
	}
	login := func(c *client, role, namespace string) func(context.Context) error {
		return func(ctx context.Context) (err error) {
			*c, err = r.cluster.admin.withRole(ctx, role, namespace)
			return err
		}
	}
	return inOrder(ctx,
		login(&r.app.client, "deployer", "shop"), login(&r.users.client, "invoker", "shop"),
		login(&r.tenant.client, "deployer", "noisy"), login(&r.sampler.client, "viewer", "*"),
		login(&r.fleet.client, "deployer", "*"), login(&r.undo.client, "deployer", "undo"),
		r.items.fill, r.tenant.setUp, r.undo.setUp, r.fleet.setUp)
}

// deploy starts the application while its input table changes, and kills PostgreSQL after the first
// rows of the snapshot.
func (r *run) deploy(ctx context.Context) error {
	stop := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return until(ctx, stop, changeInterval, r.items.change) })
	group.Go(func() error { return inOrder(ctx, r.app.deploy, r.app.deploy) }) // the first fault may be a rollback
	group.Go(func() error {
		defer close(stop)
		return r.items.interruptSnapshot(ctx, &r.cluster.hosts)
	})
	return group.Wait()
}

// start runs a checker until the run ends.
func (r *run) start(checker func() error) { r.checkers.Go(func() { r.end(checker()) }) }

func (r *run) startOutput(ctx context.Context) error {
	finished := make(chan string, maxUnreadOrders)
	r.output = output{kafka: &r.cluster.kafka, model: r.model, finished: finished}
	r.start(func() error { return r.output.run(ctx) })
	for range resultReaders {
		r.start(func() error { return r.users.readResults(ctx, finished) })
	}
	return nil
}

// startCheckers starts the checkers that need a deployed application.
func (r *run) startCheckers(ctx context.Context) error {
	for i := range subscribers {
		r.start(func() error { return r.users.subscribe(ctx, i) })
	}
	for i := range accounts {
		r.model.Watch(balanceViewer, accountName(i))
	}
	checkProgress := func(context.Context) error { return r.model.Missing(time.Now().Add(-stallLimit)) }
	for _, check := range []func(context.Context) error{r.cluster.checkProcesses, r.app.checkStatus, r.checkTables, r.users.takeTicket, r.profiles.checkRandom,
		r.app.checkRandomHistory, r.backups.verifyNew, checkProgress} {
		r.start(func() error { return every(ctx, 2*time.Second, check) })
	}
	return nil
}

func (r *run) checkTables(ctx context.Context) error { return r.cluster.database.check(ctx, r.model) }

// applyLoad runs the input and the other jobs until all faults have been injected.
func (r *run) applyLoad(ctx context.Context) error {
	r.sampler.began = time.Now()
	input := &feeder{kafka: &r.cluster.kafka, model: r.model, random: rand.New(rand.NewPCG(r.seed, 1))}
	stop := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return input.run(ctx, stop) })
	group.Go(func() error { return until(ctx, stop, changeInterval, r.items.change) })
	group.Go(func() error { return until(ctx, stop, time.Second, r.users.fillCart) })
	group.Go(func() error { return r.tenant.run(ctx, stop) })
	group.Go(func() error { return until(ctx, stop, time.Second, r.fleet.callOne) })
	group.Go(func() error { return until(ctx, stop, 5*time.Second, r.undo.cycle) })
	group.Go(func() error {
		defer close(stop)
		defer func() { r.inputEnded = time.Now() }()
		return r.injector.run(ctx, plan(r.duration, r.seed), r.duration)
	})
	return group.Wait()
}

// finish waits for the last results, stops the job, and checks that it wrote nothing else.
func (r *run) finish(ctx context.Context) error {
	log.Print("checking the final state")
	if err := eventually(ctx, func() error { return r.model.Missing(time.Now()) }); err != nil {
		return err
	}
	if err := inOrder(ctx, r.profiles.checkAll, r.fleet.callAll); err != nil {
		return err
	}
	if err := r.app.apply(ctx, "stop shop"); err != nil {
		return err
	}
	if err := inOrder(ctx, r.output.drain, r.checkTables, r.app.checkStatus); err != nil {
		return err
	}
	if r.model.Totals()[model.RepeatedCall] == 0 {
		return errors.New("no service call was repeated, so idempotency keys were not tested")
	}
	if !r.cluster.hosts.heldTraffic() {
		return errors.New("no cut held back any traffic, so faults of paths were not tested")
	}
	var err error
	if r.final, err = readState(ctx, r.app.client); err != nil {
		return err
	}
	return errors.Join(r.final.checkFinal(r.model), r.app.checkFinalHistories(ctx, r.final))
}

// restore acts as if the cluster had been lost when the input ended. The checkers must have ended,
// because output and calls repeat.
func (r *run) restore(ctx context.Context) error {
	saved, err := r.backups.last(r.inputEnded)
	if err != nil {
		return err
	}
	return r.backups.restore(ctx, saved, &r.app, r.final)
}
