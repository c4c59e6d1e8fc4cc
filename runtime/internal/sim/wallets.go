package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The job "wallets" counts deposits in a described remote function. Each release replaces a field of
// its state, and its service is always in a rolling update. No deposit may become a dead letter.
const (
	walletsJob, depositsTopic = "wallets", "sim-deposits"
	walletType                = "wallets/wallet"
	walletURL                 = "http://wallets.invalid" + endpointurl.ExtendedSuffix
)

// walletModel belongs to the scheduler's goroutine.
type walletModel struct{ deposits, releases int }

func walletOperations() []operation {
	return []operation{
		// It turns on the checks of deployments, for which workflows would need a sandbox.
		{name: "deposits", percent: 5, job: wallets(), times: [2]int{4, 10}, do: onceEstablished((*world).deposit), offline: true, weight: 2,
			excludes: []string{"runs", "invoices", "older", "parcels", "samples", "restores"}, ownModel: true, prepare: (*plan).prepareSideJob, complete: (*world).walletsComplete},
		{name: "typeReleases", percent: 100, needs: []string{"deposits"}, times: [2]int{2, 4}, do: whenIdle((*world).releaseWallets),
			paths: []string{"loss of a field refused", "replica with other types", "accepted field dropped"}},
		{name: "walletRestarts", percent: 50, needs: []string{"deposits"}, times: [2]int{1, 3}, do: disturb(walletsJob)},
	}
}

func wallets() *sideJob {
	return &sideJob{
		name: walletsJob, topic: depositsTopic, target: walletType,
		module: func(*world, int) runtimetest.Module {
			return runtimetest.Module{{Type: "wallets/unused", Run: func(*runtimetest.Call) error { return nil }}}
		},
		configure: func(_ *world, job *functions.Job) {
			m := functions.Module{File: functions.WildcardOf(walletType), DeadLetter: sideTopic, Endpoints: []functions.Endpoint{{
				Functions: typeName(walletType).AnyName(), URL: walletURL, CallTimeout: time.Minute,
				Connections: 1, MaxBytes: 1 << 20, Retry: &functions.Retry{Attempts: 1}, Types: walletTypes(0),
			}}}
			m.DescribeRemote()
			job.Modules = append(job.Modules, m)
		},
	}
}

// walletTypes returns the types of a release. Their hash is the name of its own field.
func walletTypes(release int) *functions.EndpointTypes {
	field := fmt.Sprint("field", release)
	schema := fmt.Appendf(nil, `{"type":"object","properties":{"count":{"type":"integer"},%q:{"type":"integer"}}}`, field)
	return &functions.EndpointTypes{
		Hash: field, States: []functions.RemoteValue{{Name: sideState, Type: statefun.BytesType, Schema: schema}},
		Functions: []functions.RemoteFunction{{Type: typeName(walletType), Handlers: []functions.RemoteHandler{{}}}},
	}
}

// configureWallets turns on the checks of deployments. Those of a remote function run no module.
func (w *world) configureWallets(config *jobmanager.Config) {
	if w.plan.has("deposits") {
		config.Sandbox = func(context.Context, *functions.Module, map[string]string) (jobmanager.Guest, error) {
			return nil, errors.New("the simulation has no sandbox")
		}
	}
}

func (w *world) deposit() {
	w.wallets.deposits++
	key := pick(w.random, "ann", "bob", "cy")
	w.scheduler.note("deposit for %s", key)
	w.logs.produce(depositsTopic, key, "1")
}

// releaseWallets deploys new types or rolls back, and accepts the losses if it is refused.
func (w *world) releaseWallets() {
	w.wallets.releases++
	job, back := w.sideSpec(w.sides.named(walletsJob), 1), w.wallets.releases > 1 && w.random.IntN(2) == 0
	job.Endpoints()[0].Types = walletTypes(w.wallets.releases)
	w.wishFor(fmt.Sprint("release the wallets; back: ", back), func(ctx context.Context, jobs *jobmanager.Manager) error {
		change := func(accepted string) (err error) {
			if back {
				_, err = jobs.RollbackWith(ctx, walletsJob, 0, jobmanager.SwitchOptions{AcceptLoss: accepted})
			} else {
				_, err = jobs.Deploy(ctx, job, jobmanager.DeployOptions{AcceptLoss: accepted})
			}
			return err
		}
		err := change("")
		refusal, ok := errors.AsType[*deployplan.Refusal](err)
		if !ok || len(refusal.Plan.Losses) == 0 {
			return err
		}
		w.reach("loss of a field refused")
		return change(refusal.Plan.Losses[0].Name)
	})
}

// walletService is the function on Weir's SDK. Every third call reaches a replica with other types.
type walletService struct {
	*endpoint
	calls atomic.Int64
}

func (e *walletService) Post(_ string, body []byte) ([]byte, error) {
	w, batch := e.process.world, proto(body).field(103)
	own := batch.field(10)
	if e.process.roundTrip(e.ctx, fmt.Sprintf("wallet/%s", batch.field(1).field(3))) != proceed {
		return nil, fmt.Errorf("%w: %w", statefun.ErrUnavailable, errConnection)
	}
	if e.calls.Add(1)%3 == 1 {
		w.reach("replica with other types")
		return nil, fmt.Errorf("%w: status 503", statefun.ErrUnavailable)
	}
	var stored map[string]int
	_ = json.Unmarshal(batch.field(2).field(2).field(3), &stored) // a new key has no value
	for name := range stored {
		switch {
		case name == "count" || name == string(own):
		case slices.ContainsFunc(batch.fields(11), func(drop proto) bool { return string(drop.field(2)) == name }):
			w.reach("accepted field dropped")
		default:
			w.violate("types", "the service with %s would refuse to erase %s", own, name)
		}
	}
	value := encode(map[string]int{"count": stored["count"] + len(batch.fields(3)), string(own): 1})
	mutation := protoField(1, protoOne(1), protoField(2, proto(sideState)), typedValue(3, statefun.BytesType, value))
	return protoField(102, mutation, protoField(11, own)), nil
}

// walletsComplete reports whether each deposit has been counted once.
func (w *world) walletsComplete() bool {
	c, counted := w.sides.latest(walletsJob), 0
	if c == nil || !w.idle() {
		return false
	}
	for _, packed := range c.values {
		var values statefun.Values
		var wallet struct{ Count int }
		if values.Decode([]byte(packed), 0) == nil && len(values) == 1 && json.Unmarshal(values[0].Bytes, &wallet) == nil {
			counted += wallet.Count
		}
	}
	return counted == w.wallets.deposits
}
