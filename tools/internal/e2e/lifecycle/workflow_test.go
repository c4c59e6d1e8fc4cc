//go:build e2e

package lifecycle

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/runtime/jobmanager"
)

var (
	workflowRounds = flag.Int("workflow-rounds", 1, "how often the workflow test injects each fault")
	workflowOrders = flag.Int("workflow-orders", 100, "orders per fault in the workflow test; at least 10")
	workflowState  = flag.String("workflow-state", "memory", "state backend of the workflow test")
	workflowSeed   = flag.Uint64("workflow-seed", 1, "selects the order and the timing of the workflow test's faults")
)

const shopDocument = `{kind: weir.v1/job, spec: {name: shop, state: {backend: %s}, %s}}
---
{kind: weir.v1/module, spec: {file: shop.wasm}}
---
{kind: weir.v1/service, spec: {id: payments, url: %q, timeout: 5m}}
---
{kind: io.statefun.kafka.v1/ingress, spec: {id: in, address: embedded, startupPosition: {type: earliest}, topics: [
  {topic: orders, targets: [shop/order]},
  {topic: approvals, targets: ["shop/order#signal.approved"]},
  {topic: cancellations, targets: ["shop/order#cancel"]}]}}
---
{kind: io.statefun.kafka.v1/egress, spec: {id: out, address: embedded, topic: effects}}
`

// shop is the order saga on a cluster. Its world's server is the JobManager.
type shop struct {
	*world
	random               *rand.Rand
	taskManagers         []*binary.Server
	ledger               *ledger
	ledgerURL            string
	version, parallelism int
	placed, decided      int              // numbers of orders
	records              map[int][]string // committed output, by order
}

// workflowsUnderFaults injects each fault while some orders start, some wait for approval, and at
// least one has reached the payment service without a response.
func workflowsUnderFaults(t *testing.T, broker string) {
	s := newShop(t, broker)
	s.deploy("")
	s.place()
	faults := []func(){s.killTaskManager, s.crash, s.rescale, s.redeploy}
	for range *workflowRounds {
		for _, i := range s.random.Perm(len(faults)) {
			began := time.Now()
			s.awaitRecords("reserve") // a run that has not started cannot be cancelled
			stalled, resume := s.ledger.stall(1 + s.random.IntN(*workflowOrders/10*3))
			s.decide()
			s.place()
			select {
			case <-stalled:
			case <-time.After(2 * time.Minute):
				t.Fatal("approved orders are not charged\n", s.weir("events", s.job))
			}
			faults[i]()
			close(resume)
			t.Logf("fault %d took %v", i, time.Since(began).Round(time.Millisecond))
		}
		s.scaleToZero()
	}
	s.decide()
	s.awaitRecords("end")
	s.audit()
}

func newShop(t *testing.T, broker string) *shop {
	s := &shop{
		world: &world{T: t, job: "shop", dir: t.TempDir()}, random: rand.New(rand.NewPCG(*workflowSeed, 0)),
		ledger:  &ledger{payments: map[string][]payment{}, paths: map[string]string{}},
		version: 1, parallelism: 3, records: map[int][]string{},
	}
	service := httptest.NewServer(s.ledger)
	t.Cleanup(service.Close)
	s.ledgerURL = service.URL
	s.kafka = must(kgo.NewClient(kgo.SeedBrokers(broker), kgo.UnknownTopicRetries(-1), kgo.FetchIsolationLevel(kgo.ReadCommitted())))
	t.Cleanup(s.kafka.Close)
	for topic, partitions := range map[string]int32{"orders": 4, "approvals": 2, "cancellations": 1, "effects": 1} {
		must(kadm.NewClient(s.kafka).CreateTopic(t.Context(), partitions, 1, nil, topic))
	}
	cluster := must(binary.StartCluster(t.Context(), binary.ClusterConfig{
		Path: must(binary.Find()), Dir: t.TempDir(), Kafka: broker, Log: t.Output(),
		TaskManagers: 2, Slots: 2, // 3 or 4 tasks need both
	}))
	t.Cleanup(func() { s.check(cluster.Close()) })
	s.server, s.taskManagers = cluster.JobManagers[0], cluster.TaskManagers
	s.kafka.AddConsumeTopics("effects")
	return s
}

func (s *shop) deploy(settings string) {
	code := strings.Replace(string(must(os.ReadFile("testdata/orders/main.ts"))), "newest = 1", fmt.Sprint("newest = ", s.version), 1)
	document := fmt.Sprintf(shopDocument, *workflowState, fmt.Sprint(settings, "parallelism: ", s.parallelism), s.ledgerURL)
	for name, text := range map[string]string{"main.ts": code, "module.yaml": document} {
		s.check(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
	s.weir("deploy")
}

func (s *shop) killTaskManager() {
	victim := s.taskManagers[s.random.IntN(len(s.taskManagers))]
	s.check(victim.Kill())
	s.check(victim.Restart(s.Context()))
}

func (s *shop) rescale() {
	s.parallelism = 7 - s.parallelism
	s.weir("scale", s.job, "--parallelism", strconv.Itoa(s.parallelism))
}

func (s *shop) redeploy() {
	s.version++
	s.deploy("")
}

// scaleToZero lets the job sleep with waiting runs, until new orders wake it.
func (s *shop) scaleToZero() {
	s.awaitRecords("reserve")
	// These limits prevent an automatic rescale, which would conflict with the next deployment.
	s.deploy(fmt.Sprintf("autoscale: {min: 0, max: %d, idleAfter: 1s, coolDown: 1h}, ", s.parallelism))
	s.await(func(v *jobmanager.JobView) bool { return v.State == jobmanager.Sleeping })
	s.decide()
	s.place()
	s.awaitRecords("reserve")
	s.deploy("")
}

func orderRecord(topic string, order int) *kgo.Record {
	value := fmt.Appendf(nil, `{"item":%q,"fate":%q}`, itemOf(order), fateOf(order).name)
	return &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(order)), Value: value}
}

// place writes new orders, and as many duplicates. Even orders have their approval before they start.
func (s *shop) place() {
	var approvals, orders []*kgo.Record
	for range *workflowOrders {
		if s.placed%2 == 0 && fateOf(s.placed).charges > 0 {
			approvals = append(approvals, orderRecord("approvals", s.placed))
		}
		orders = append(orders, orderRecord("orders", s.placed), orderRecord("orders", s.random.IntN(s.placed+1)))
		s.placed++
	}
	s.check(s.kafka.ProduceSync(s.Context(), approvals...).FirstErr())
	s.check(s.kafka.ProduceSync(s.Context(), orders...).FirstErr())
}

// decide approves or cancels the orders that wait.
func (s *shop) decide() {
	var records []*kgo.Record
	for ; s.decided < s.placed; s.decided++ {
		if f := fateOf(s.decided); f.name == "cancelled" {
			records = append(records, orderRecord("cancellations", s.decided))
		} else if s.decided%2 == 1 && f.charges > 0 {
			records = append(records, orderRecord("approvals", s.decided))
		}
	}
	s.check(s.kafka.ProduceSync(s.Context(), records...).FirstErr())
}

func (s *shop) awaitRecords(prefix string) {
	for order := range s.placed {
		s.awaitRecord(order, prefix)
	}
}

func (s *shop) awaitRecord(order int, prefix string) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	for !slices.ContainsFunc(s.records[order], func(record string) bool { return strings.HasPrefix(record, prefix) }) {
		if ctx.Err() != nil {
			s.Fatalf("order %d has no %q among %q\n%s", order, prefix, s.records[order], s.weir("events", s.job))
		}
		for _, r := range s.kafka.PollFetches(ctx).Records() {
			key := must(strconv.Atoi(string(r.Key)))
			s.records[key] = append(s.records[key], string(r.Value))
		}
	}
}

func (s *shop) request(method, path string) (status int, body string) {
	response := must(http.DefaultClient.Do(must(http.NewRequestWithContext(s.Context(), method, s.taskManagers[0].DataPlane+path, nil))))
	defer response.Body.Close()
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}

func (s *shop) audit() {
	statuses, results, sold := make([]int, s.placed), make([]string, s.placed), map[string]int{}
	var requests errgroup.Group
	requests.SetLimit(64)
	for order := range s.placed {
		requests.Go(func() error {
			statuses[order], results[order] = s.request("GET", fmt.Sprintf("/in/shop/order/%d/result", order))
			return nil
		})
		if fateOf(order).name == "paid" {
			sold[itemOf(order)]++
		}
	}
	s.check(requests.Wait())
	for item, want := range sold {
		if _, got := s.request("POST", "/in/shop/item/"+item); got != strconv.Itoa(want) {
			s.Errorf("item %s: %s are reserved, want %d", item, got, want)
		}
	}
	// A record of our own, after the job has stopped, shows that no duplicate is still unread.
	s.weir("stop", s.job)
	s.check(s.kafka.ProduceSync(s.Context(), orderRecord("effects", s.placed)).FirstErr())
	s.awaitRecord(s.placed, "")
	versions := map[string]int{}
	for order := range s.placed {
		reference, err := s.ledger.audit(order, s.records[order], statuses[order], results[order])
		if err != nil {
			s.Fatalf("order %d (%s): %v", order, fateOf(order).name, err)
		}
		versions[strings.Split(reference, "/")[0]]++
	}
	s.Logf("%d orders, by version %v; the payment service got %d repeated requests", s.placed, versions, s.ledger.repeats)
	if len(versions) != s.version || s.ledger.repeats == 0 {
		s.Error("the faults had no effect: want orders of every version, and a repeated request")
	}
}
