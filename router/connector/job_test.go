package connector_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/adapters"
	"github.com/weir-run/weir/router/internal/testconnector/ledger"
	"github.com/weir-run/weir/router/internal/testconnector/tape"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// shop is a cluster without Kafka that opens connectors as a server does. Its function writes the
// row in each order, or else the number of orders for the key.
type shop struct {
	*runtimetest.Cluster
	t      *testing.T
	tape   *tape.Server
	db     *ledger.Database
	orders int
}

const shopKeys = 10

// withShop runs a test in virtual time.
func withShop(t *testing.T, test func(*testing.T, *shop)) {
	synctest.Test(t, func(t *testing.T) {
		s := &shop{Cluster: runtimetest.New(t, nil), t: t, tape: tape.Serve(tapeAddress), db: ledger.Serve(ledgerURL, password)}
		a := &adapters.Set{Log: slog.New(slog.DiscardHandler), JobSecrets: env.Secret}
		s.Configure = func(c *taskmanager.Config) {
			c.Ingress, c.Egress, c.Watch, c.Reach = a.Ingress, a.Egress, a.Watch, a.Reach
		}
		s.ConfigureJobs = func(c *jobmanager.Config) {
			c.Check, c.Letters, c.AwaitInput, c.NoBroker = a.Check, a.Letters, a.AwaitInput(), true
		}
		s.Log, s.Modules["shop"] = io.Discard, runtimetest.Module{{Type: "shop/order", States: []string{"count"}, Run: func(c *runtimetest.Call) error {
			var order struct{ Row string }
			err := json.Unmarshal(c.Value, &order)
			if order.Row == "" {
				c.SetInt(0, c.Int(0)+1)
				order.Row = fmt.Sprint(c.Int(0))
			}
			c.Put("totals", c.Key, []byte(order.Row))
			return err
		}}}
		s.Start()
		s.Ready()
		test(t, s)
	})
}

func (s *shop) job(edits ...string) *functions.Job {
	job := mustParse(s.t, append(edits, "id: orders", "id: orders\n  interval: 100ms")...)
	job.Modules[0].Digest = "shop"
	s.must(nil, job.Bind([]*functions.Description{s.Modules["shop"].Description()}))
	return job
}

func (s *shop) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// order appends 300 orders with the given rows among them, and lets the job work.
func (s *shop) order(rows ...string) {
	for i := range 300 {
		s.tape.Append(int32(i%3), fmt.Appendf(nil, `{"key":"k%d"}`, i%shopKeys))
		if s.orders++; i < len(rows) {
			s.tape.Append(0, fmt.Appendf(nil, `{"key":"k0","row":%q}`, rows[i]))
		}
	}
	time.Sleep(15 * time.Second)
}

func (s *shop) wantEveryRowOnce() {
	s.t.Helper()
	rows, counts := s.db.Rows(), map[string]int{}
	for _, r := range rows {
		if counts[string(r.Key)]++; string(r.Value) != fmt.Sprint(counts[string(r.Key)]) {
			s.t.Fatalf("row %d of key %s is %s", counts[string(r.Key)], r.Key, r.Value)
		}
	}
	if len(rows) != s.orders {
		s.t.Fatalf("got %d rows for %d orders; job: %+v", len(rows), s.orders, s.view())
	}
}

func (s *shop) view() jobmanager.JobView {
	view, err := s.Jobs.Job(s.t.Context(), "shop")
	s.must(nil, err)
	return view
}

func (s *shop) problem() jobmanager.JobProblem {
	jobs, err := s.Jobs.Overview(s.t.Context(), "")
	s.must(nil, err)
	return *cmp.Or(jobs[0].Problem, &jobmanager.JobProblem{})
}

func (s *shop) wantLetters(causes map[string]string) {
	s.t.Helper()
	letters, err := s.Jobs.DeadLetters(s.t.Context(), "shop", 10)
	if s.must(nil, err); len(letters) != len(causes) {
		s.t.Fatalf("got letters %+v, want %v", letters, causes)
	}
	for _, l := range letters {
		if want := causes[string(l.Value)]; want == "" || !strings.Contains(l.Cause, want) {
			s.t.Errorf("the letter for %s has the cause %q, want %q", l.Value, l.Cause, want)
		}
	}
}

func TestJobWithoutKafkaIsExactlyOnce(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.Deploy(s.job())
		s.order()
		s.wantEveryRowOnce()

		s.db.LoseAcks.Store(1) // recovery must skip an outbox
		s.order()
		s.wantEveryRowOnce()
		events, err := s.Jobs.Events(t.Context(), "shop", 0, false)
		wantError(t, fmt.Errorf("%v %v", events, err), "connection with password *** was reset")

		s.db.Down.Store(true) // recovery must publish an outbox
		s.order()
		s.Crash()
		s.db.Down.Store(false)
		s.Start()
		s.order()
		s.wantEveryRowOnce()

		for _, tasks := range []int{4, 1} {
			s.must(s.Jobs.Scale(t.Context(), "shop", tasks, jobmanager.DeployOptions{}))
			s.order()
			s.wantEveryRowOnce()
		}
	})
}

func TestCheckRefusesADeploymentWithoutShowingTheSecret(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		ledger.Serve(ledgerURL, "another")
		_, err := s.Jobs.Deploy(t.Context(), s.job(), jobmanager.DeployOptions{})
		wantError(t, err, `egress totals: credentials are refused: password "***"`)
	})
}

func TestOutageIsAProblemThatNamesTheEgress(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.Deploy(s.job())
		s.db.Down.Store(true)
		s.order()
		if p := s.problem(); p.Code != "output" || !strings.HasPrefix(p.Reason, "egress totals at "+ledgerURL) || !strings.HasSuffix(p.Reason, "connection refused") {
			t.Errorf("during the outage: %+v", p)
		}
		s.db.Down.Store(false)
		s.order()
		s.wantEveryRowOnce()
		if p := s.problem(); p.Code != "" {
			t.Errorf("after the outage: %+v", p)
		}
	})
}

func TestRefusedRowsBecomeDeadLetters(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.Deploy(s.job())
		s.db.LoseAcks.Store(1)
		s.order("-5", "x") // x is no larger than the valid rows before it
		s.wantEveryRowOnce()
		s.wantLetters(map[string]string{"-5": "column amount", `{"key":"k0","row":"x"}`: "not JSON"})
		s.must(s.Jobs.DeleteDeadLetters(t.Context(), "shop", nil))
		s.wantLetters(nil)
	})
}

func TestSuspendedJobResumesAfterADivertOrAFix(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.Deploy(s.job("id: totals", "id: totals\n  refused: suspend"))
		s.order("-5")
		lanes, err := s.Jobs.Lanes(t.Context(), "shop")
		i := slices.IndexFunc(lanes, func(l jobmanager.LaneView) bool { return l.Error != "" })
		if err != nil || i < 0 || s.problem().Code != "record-rejected" {
			t.Fatalf("lanes %+v, %v; problem %+v", lanes, err, s.problem())
		}
		s.must(s.Jobs.Divert(t.Context(), "shop", lanes[i].ID))
		s.order("-6")
		s.Deploy(s.job()) // the lane keeps its ID, and so its pending outbox
		s.order()
		s.wantEveryRowOnce()
		s.wantLetters(map[string]string{"-5": "column amount", "-6": "column amount"})
	})
}

func TestIngressWakesASleepingJob(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.Deploy(s.job("parallelism: 2", "delivery: at-least-once, autoscale: {min: 0, max: 1, idleAfter: 2s}"))
		if s.order(); s.view().State != jobmanager.Sleeping {
			t.Fatalf("the job is %s", s.view().State)
		}
		s.order()
		s.wantEveryRowOnce()
	})
}

func TestShadowReplaysTheIngressAndWritesNothing(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.Deploy(s.job())
		s.order()
		s.must(s.Jobs.StartShadow(t.Context(), s.job("attempts: 1", "attempts: 2")))
		s.order()
		s.must(s.Jobs.CompareShadow(t.Context(), "shop"))
		time.Sleep(30 * time.Second)
		view, err := s.Jobs.Shadow(t.Context(), "shop")
		if c := view.Comparison; err != nil || c == nil || c.Offsets != 300 || len(c.Differences) > 0 {
			t.Errorf("shadow %+v, comparison %+v, %v", view, c, err)
		}
		s.wantEveryRowOnce()
	})
}
