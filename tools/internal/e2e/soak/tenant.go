package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"
)

const noisyDocument = `{kind: weir.v1/job, spec: {name: noisy, namespace: noisy, parallelism: 4, restart: {maxDelay: 2s}}}
---
{kind: weir.v1/module, spec: {file: noisy.wasm, limits: {time: 20ms, memory: 32MiB}, retry: {attempts: 2}}}
`

// foreignIngress reads the shop's input, which the tenant's policy denies.
const foreignIngress = `---
{kind: io.statefun.kafka.v1/ingress, spec: {id: in, address: embedded, topics: [{topic: shop-payments, targets: [noisy/act]}]}}
`

const noisyPath = "/n/noisy/in/noisy/act/"

// tenant misbehaves in its own namespace, and checks that Weir stops it each time.
type tenant struct {
	client
	cycles, checked int
}

func (t *tenant) setUp(ctx context.Context) error {
	for name, text := range map[string]string{"noisy.yaml": noisyDocument, "foreign.yaml": noisyDocument + foreignIngress} {
		if err := os.WriteFile(t.cluster.path(name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	for _, line := range []string{
		"quota set noisy --slots 4 --fuel 200000000 --state 1MiB",
		"policy set noisy --brokers= --hosts= --read-topics noisy-* --write-topics noisy-* --groups noisy*",
	} {
		if err := t.cluster.admin.apply(ctx, line); err != nil {
			return err
		}
	}
	return t.apply(ctx, "deploy -f noisy.yaml")
}

// run repeats the cycle until stop is closed. It completes at least one.
func (t *tenant) run(ctx context.Context, stop <-chan struct{}) error {
	return until(ctx, stop, pollInterval, func(ctx context.Context) error {
		if err := inOrder(ctx, t.sendCommands, t.sendRequests, t.recreate); err != nil {
			return fmt.Errorf("second tenant: %w", err)
		}
		t.cycles++
		return nil
	})
}

func (t *tenant) sendRequests(ctx context.Context) error {
	own, throttled := fmt.Sprint(noisyPath, t.cycles), []int{429}
	for _, r := range []request{
		{path: "/v1/jobs/shop", status: 404},
		{path: "/v1/jobs/shop/state/shop/account/a0", status: 404},
		{path: "/v1/jobs/shop:cancel", body: "{}", status: 404},
		{path: "/v1/taskmanagers", status: 403},
		{path: shopPath + "ticket/t", body: "1", status: 403},
		{path: shopPath + "account/a0/get", header: map[string]string{"Accept": "text/event-stream"}, status: 403},
		{path: shopPath + "ticket/t", body: "1", header: map[string]string{"Authorization": "Bearer invalid"}, status: 401},
		{path: own + "a", body: "fail", status: 500, contains: "failed on purpose", meanwhile: throttled},
		{path: own + "b", body: "send", status: 500, contains: "shop/account", meanwhile: throttled},
		{path: own + "c", body: "allocate", status: 500, contains: "memory", meanwhile: throttled},
		{path: own + "d", body: "log", contains: "done", meanwhile: throttled},
		{path: own + "e", body: "log", contains: "done", meanwhile: throttled},
		{path: own + "f", body: "spin", status: 500, contains: "fuel", meanwhile: throttled},
		{path: own + "g", body: "spin", status: 429, contains: "fuel", meanwhile: []int{500}},
		{path: own + "h", body: "hoard", status: 429, contains: "state bytes", meanwhile: []int{200, 429}},
	} {
		if _, err := t.do(ctx, r); err != nil {
			return err
		}
		t.checked++
		if err := sleep(ctx, 2*time.Second); err != nil {
			return err
		}
	}
	return nil
}

func (t *tenant) sendCommands(ctx context.Context) error {
	for line, refusal := range map[string]string{
		"scale noisy --parallelism 5": "quota-exceeded",
		"quota set noisy --slots 16":  "forbidden",
		"deploy -f foreign.yaml":      inputTopic,
	} {
		err := eventually(ctx, func() error {
			_, err := t.command(ctx, line)
			if err == nil {
				return fmt.Errorf("%w: weir %s was not refused", errWrong, line)
			}
			if strings.Contains(err.Error(), refusal) {
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
		t.checked++
	}
	return nil
}

// recreate frees the state quota, and exposes whatever a deleted job leaves behind.
func (t *tenant) recreate(ctx context.Context) error {
	return t.recreateJob(ctx, "noisy")
}
