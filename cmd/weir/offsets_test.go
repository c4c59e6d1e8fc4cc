package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
)

// payingSource counts each order and pays for it.
const payingSource = `import * as weir from "@weir/sdk";
weir.edition(3);
const n = weir.value("n", weir.int), bank = weir.service("bank");
weir.handle("shop/order", { input: weir.bytes }, (c) => {
  n.set(c, (n.get(c) ?? 0) + 1);
  bank.call(c, { path: "/" + c.key + "/" + n.get(c), handler: "paid" });
});
weir.handleResult("shop/order#paid", {}, () => {});
`

// offsetsApp is a job that reads the topic orders of its own broker.
type offsetsApp struct {
	upgradeApp
	broker *kfake.Cluster
	client *kgo.Client

	mu   sync.Mutex
	paid []string
}

func newOffsetsApp(t *testing.T) *offsetsApp {
	a := new(offsetsApp)
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if !slices.Contains(a.paid, r.URL.Path) {
			a.paid = append(a.paid, r.URL.Path)
		}
		_, _ = io.WriteString(w, "{}")
	}))
	t.Cleanup(bank.Close)
	var err error
	if a.broker, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.broker.Close)
	address := a.broker.ListenAddrs()[0]
	if a.client, err = kgo.NewClient(kgo.SeedBrokers(address)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.client.Close)
	a.dir = t.TempDir()
	write(t, a.dir, "main.ts", payingSource)
	write(t, a.dir, "module.yaml", `kind: weir.v1/job
spec: {name: app, compatibility: 0.6.0, parallelism: 2}
---
kind: weir.v1/module
spec: {file: app.wasm}
---
kind: weir.v1/service
spec: {id: bank, url: "`+bank.URL+`"}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: in, address: "`+address+`", topics: [{topic: orders, targets: [shop/order]}]}`)
	a.startQuietDev(t)
	return a
}

// order uses a new client, because one that knows the topic refuses its replacement.
func (a *offsetsApp) order(t *testing.T, partition int32, keys ...string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(a.broker.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, key := range keys {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: partition, Key: []byte(key), Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// settle waits until the job has processed so many orders and only holds calls, and checks the payments.
func (a *offsetsApp) settle(t *testing.T, orders, held, payments string) {
	t.Helper()
	a.awaitOutput(t, orders+"/"+held, "sql", "app", `SELECT (SELECT sum(n) FROM "shop/order") || '/' || (SELECT count(*) FROM service_calls)`)
	a.mu.Lock()
	defer a.mu.Unlock()
	if got := strings.Join(slices.Sorted(slices.Values(a.paid)), " "); got != payments {
		t.Fatalf("the bank has %s, want %s", got, payments)
	}
}

// repair resumes the job, waits until it has failed, and returns the command in its error.
func (a *offsetsApp) repair(t *testing.T) string {
	t.Helper()
	_ = apiclient.New(a.server).Post(t.Context(), "/v1/jobs/app:resume", nil, nil) // the job fails before or after the response
	a.awaitOutput(t, `"failed",`, "offsets", "app", "-o", "json")
	described := a.weir(t, "jobs", "app")
	command := regexp.MustCompile(`weir (offsets set .* --to earliest)`).FindStringSubmatch(described)
	if command == nil {
		t.Fatalf("the error has no command:\n%s", described)
	}
	return command[1]
}

func TestOffsetsCanBeSetAndRepeatedCallsAreHeld(t *testing.T) {
	a := newOffsetsApp(t)
	a.order(t, 0, "a", "b")
	a.order(t, 1, "c")
	a.settle(t, "3", "0", "/a/1 /b/1 /c/1")
	a.says(t, 0, "offsets app", "in orders/0 2 0 2 0 in orders/1 1 0 1 0")
	a.says(t, 0, "offsets set app --to earliest", "in orders/0 2 0 2 0 2 in orders/1 1 0 1 0 1", "count twice", "add --yes")
	a.says(t, usererr.ExitFailed, "offsets set app --to orders/0=3 --yes", "choose from 0 to 2", "nothing was changed")
	a.says(t, usererr.ExitFailed, "offsets set app --topic order --to earliest --yes", "no Kafka partition")

	a.says(t, 0, "offsets set app --to orders/0=1 --yes", "to undo: weir restore app --at")
	a.awaitOutput(t, "unknown:", "calls", "list", "app")
	a.says(t, 0, "invoke shop/order e x") // it waits for the end of the replay
	a.order(t, 0, "d")
	a.settle(t, "6", "1", "/a/1 /b/1 /c/1 /d/1 /e/1")
	a.says(t, 0, "calls complete app --service bank --status 200 --yes")
	a.says(t, 0, "restore-report app --acknowledge", "new offsets app at")
	a.says(t, 0, "offsets set app --topic orders --partition 1 --to 0 --accept-repeats --yes", "can take effect twice")
	payments := "/a/1 /b/1 /c/1 /c/2 /d/1 /e/1"
	a.settle(t, "7", "0", payments)

	a.says(t, 0, "pause app")
	a.order(t, 1, "lost", "f")
	if err := a.broker.DeleteRecords("orders", 1, 2); err != nil {
		t.Fatal(err)
	}
	a.says(t, 0, "offsets app", "in orders/1 1 2 3 - unread records were deleted")
	a.says(t, 0, a.repair(t)+" --yes", "in orders/1 1 2 3 1 0", "weir restart app")
	a.says(t, 0, "restart app")
	a.settle(t, "8", "0", payments+" /f/1")

	a.says(t, 0, "pause app")
	admin := kadm.NewClient(a.client)
	if _, err := admin.DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	a.order(t, 0, "a")
	a.says(t, 0, a.repair(t)+" --yes", "in orders/0 3 0 1 unknown up to 1")
	a.says(t, 0, "restart app")
	a.settle(t, "9", "1", payments+" /f/1")
}
