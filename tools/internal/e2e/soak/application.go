package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

// The retention exceeds stallLimit, so a result cannot expire before it is read. The default restart
// strategy would soon wait a minute after every fault.
const shopDocument = `kind: weir.v1/job
spec:
  name: shop
  namespace: shop
  compatibility: 0.7.0
  parallelism: 4
  config: {stamp: "$STAMP"}
  state: {backend: $STATE}
  checkpoints: {interval: 400ms}
  restart: {maxDelay: 2s}
  workflows: {retention: 5m}
  restorePoints: {keepFor: 1m}
  history: {functions: [shop/account, shop/statement], last: 50, keepFor: 10m}
---
kind: weir.v1/module
spec: {file: $RELEASE.wasm, limits: {time: 1s}}
---
kind: weir.v1/service
spec: {id: bank, url: "$BANK", timeout: 3s, retry: {attempts: 100, maxBackoff: 3s}}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: payments
  address: embedded
  startupPosition: {type: earliest}
  schemaRegistry: {url: "$BANK"}
  watermark: {outOfOrderness: 2s}
  topics:
    - {topic: shop-payments, format: avro, eventTime: value.at, targets: ["shop/account#pay"]}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: confirmations
  address: embedded
  startupPosition: {type: earliest}
  watermark: {strategy: none}
  topics: [{topic: shop-confirmations, targets: ["shop/reservation#confirm"]}]
---
kind: weir.v1/postgres-ingress
spec: {id: items, url: "$POSTGRES", table: items, targets: ["shop/item#changed"], watermark: {strategy: none}}
---
kind: io.statefun.kafka.v1/egress
spec: {id: results, address: embedded, topic: shop-results}
---
kind: weir.v1/postgres-egress
spec: {id: entries, url: "$POSTGRES", table: entries}
---
kind: weir.v1/postgres-egress
spec: {id: balances, url: "$POSTGRES", table: balances}
`

const shopPath = "/n/shop/in/shop/"

type deployment struct {
	release        string
	stamp, version int
}

// application operates the job shop.
type application struct {
	client
	model             *model.Model
	bankURL, state    string
	stamps            int
	current, previous deployment
}

// deploy deploys the release that is not running, with a new setting.
func (a *application) deploy(ctx context.Context) error {
	a.stamps++
	next := deployment{release: "flat", stamp: a.stamps}
	if a.current.release == next.release {
		next.release = "tiered"
	}
	document := strings.NewReplacer("$STAMP", fmt.Sprint(next.stamp), "$RELEASE", next.release, "$STATE", a.state,
		"$BANK", a.bankURL, "$POSTGRES", a.cluster.database.url).Replace(shopDocument)
	if err := os.WriteFile(a.cluster.path("shop.yaml"), []byte(document), 0o600); err != nil {
		return err
	}
	return a.switchTo(ctx, next, "deploy -f shop.yaml")
}

// rollBack names the version, so that the command is safe to repeat.
func (a *application) rollBack(ctx context.Context) error {
	versions, err := a.do(ctx, request{path: "/v1/jobs/shop/versions"})
	if err == nil && !strings.Contains(versions, fmt.Sprintf(`"version":%d,`, a.previous.version)) {
		err = a.deploy(ctx) // Weir has dropped the version, because it was rolled back
	}
	if err != nil {
		return err
	}
	return a.switchTo(ctx, a.previous, fmt.Sprint("rollback shop --to ", a.previous.version))
}

func (a *application) switchTo(ctx context.Context, next deployment, command string) error {
	a.model.Deploying(fmt.Sprint(next.release, "/", next.stamp))
	if err := a.apply(ctx, command); err != nil {
		return err
	}
	a.model.Deployed()
	view, err := a.job(ctx, "shop")
	next.version = view.Version
	a.previous, a.current = a.current, next
	return err
}

func (a *application) rescale(ctx context.Context, parallelism int) error {
	if err := a.apply(ctx, fmt.Sprint("scale shop --parallelism ", parallelism)); err != nil {
		return err
	}
	return eventually(ctx, func() error {
		view, err := a.job(ctx, "shop")
		if err == nil && view.Tasks != parallelism {
			return fmt.Errorf("the job has %d tasks after a rescale to %d", view.Tasks, parallelism)
		}
		return err
	})
}

// checkStatus reports failures that the model would notice only after stallLimit, or not at all.
func (a *application) checkStatus(ctx context.Context) error {
	view, err := a.job(ctx, "shop")
	switch {
	case err != nil:
		return err
	case view.State == jobmanager.Failed || view.DeadLetters > 0:
		return fmt.Errorf("the job is %s, with %d dead letters: %s", view.State, view.DeadLetters, view.Error)
	case view.Totals != nil && len(view.Totals.Late) > 0:
		return fmt.Errorf("windows dropped on-time messages as late: %v", view.Totals.Late)
	}
	return nil
}
