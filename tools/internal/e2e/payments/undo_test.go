//go:build payments

package payments

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	ordersPerRelease = 25
	stepsPerOrder    = 4 // 3 orders have every kind of step
)

var stepKinds = []string{"fixed", "dated", "uuid", "quoted", "parallel", "delayed", "child", "message", "window", "peer"}

const undoDocument = `{kind: weir.v1/job, spec: {name: %s, parallelism: 2, restorePoints: {keepInput: true}}}
---
{kind: weir.v1/module, spec: {file: undo.wasm}}
---
{kind: weir.v1/service, spec: {id: keyed, url: "%[2]s/keyed", remembersKeys: 24h}}
---
{kind: weir.v1/service, spec: {id: blind, url: "%[2]s/blind"}}
---
{kind: weir.v1/service, spec: {id: peer, job: peer}}
`

// shop is a job whose releases are undone, with its providers and its operator.
type shop struct {
	*world
	random    *rand.Rand
	providers providers
	url       string
	orders    []string
	approved  int // the length that the ledger may have
	since     int // its length at the restore point
}

// TestAnUndoPaysOnlyWhatWasApproved undoes generated releases. Until the operator decides, the ledger
// gains nothing, and each payment is either in the job's books or in its report.
func TestAnUndoPaysOnlyWhatWasApproved(t *testing.T) {
	s := &shop{world: startWorld(t), random: rand.New(rand.NewPCG(*seed, 1))}
	service := httptest.NewServer(&s.providers)
	t.Cleanup(service.Close)
	s.url = service.URL
	s.weir("", "new", "undo", "--lang", "typescript")
	s.release("shop", nil)
	s.release("peer", nil)
	for range *rounds {
		s.orders, s.since = nil, len(s.providers.payments())
		s.release("shop", s.bugs())
		s.order(ordersPerRelease)
		s.undoWithCrashes()
		s.account("after the undo")
		s.order(3)
		s.decideAll()
		s.account("after the decisions")
		s.weir("", "restore-report", "shop", "--acknowledge")
	}
	for _, path := range []string{"held: different", "held: forgotten", "held: after-drop", "send", "complete", "drop", "no longer made", "crash in a replay"} {
		if s.paths.counts[path] == 0 {
			t.Errorf("this never happened: %s", path)
		}
	}
	t.Logf("%d payments, %d repeats; %v", s.approved, s.providers.repeats.Load(), s.paths.counts)
}

func (s *shop) weir(dir string, args ...string) {
	s.Helper()
	_, err := s.server.Command(s.Context(), filepath.Join(s.dir, dir), args...)
	s.check(err)
}

// bugs selects kinds of step that a release overcharges, omits and repeats.
func (s *shop) bugs() map[string]string {
	at := s.random.Perm(len(stepKinds))
	return map[string]string{stepKinds[at[0]]: "fee", stepKinds[at[1]]: "omit", stepKinds[at[2]]: "twice"}
}

func (s *shop) release(job string, bugs map[string]string) {
	source, err := os.ReadFile("testdata/undo.ts")
	s.check(err)
	if job == "peer" { // jobs cannot share function types
		source = bytes.ReplaceAll(source, []byte(`"undo/`), []byte(`"peer/`))
	}
	if bugs != nil {
		text, _ := json.Marshal(bugs)
		source = bytes.Replace(source, []byte("> = {};"), fmt.Appendf(nil, "> = %s;", text), 1)
		s.Logf("release with %s", text)
	}
	s.check(os.WriteFile(filepath.Join(s.dir, "undo", "main.ts"), source, 0o600))
	s.check(os.WriteFile(filepath.Join(s.dir, "undo", "module.yaml"), fmt.Appendf(nil, undoDocument, job, s.url), 0o600))
	s.weir("undo", "build", "--file", "undo.wasm")
	s.weir("undo", "deploy")
	s.check(s.server.WaitRunning(s.Context(), job))
}

// order runs new orders to their end, and approves their payments.
func (s *shop) order(n int) {
	var orders sync.WaitGroup
	first := len(s.orders)
	kinds := s.random.Perm(n * stepsPerOrder)
	for order := range n {
		id := fmt.Sprintf("o%x", s.random.Uint64())
		var steps []map[string]string
		for i := range stepsPerOrder {
			steps = append(steps, map[string]string{
				"ref": fmt.Sprint(id, ".", i), "kind": stepKinds[kinds[order*stepsPerOrder+i]%len(stepKinds)], "provider": []string{"keyed", "keyed", "blind"}[s.random.IntN(3)],
			})
		}
		body, _ := json.Marshal(steps)
		s.orders = append(s.orders, id)
		orders.Go(func() { s.call("/undo/order/"+id, body, "") })
		time.Sleep(2 * startInterval)
	}
	orders.Wait()
	s.awaitCalls()
	for _, held := range s.calls().Held {
		if slices.ContainsFunc(s.orders[first:], func(id string) bool { return strings.HasPrefix(held.Key, id) }) {
			s.Fatalf("a call of new input is held: %+v", held)
		}
	}
	for _, p := range s.providers.payments()[s.approved:] {
		if order, _, _ := strings.Cut(p.ref, "."); !slices.Contains(s.orders[first:], order) {
			s.Fatalf("%+v was paid, but no new order has caused it", p)
		}
		s.approved++
	}
}

// awaitCalls waits until the shop has nothing left to do but held calls, and the overdue timers of the
// orders that wait for them.
func (s *shop) awaitCalls() {
	const query = `SELECT (SELECT count(*) FROM service_calls WHERE path NOT LIKE '%#held') + (SELECT count(*) FROM timers t
		WHERE NOT (t.due < datetime('now', '-1 second') AND EXISTS (SELECT 1 FROM service_calls c WHERE c.key LIKE t.key || '.%'))) AS n`
	idle := 0
	done := poll(s.Context(), func() bool {
		out, err := s.server.Command(s.Context(), "", "sql", "shop", query)
		if idle++; err != nil || !slices.Contains(strings.Fields(string(out)), "0") {
			idle = 0
		}
		return idle == 2 // a message may have been in flight
	})
	if !done {
		var left []byte
		for _, args := range [][]string{{"jobs", "shop"}, {"sql", "shop", "SELECT * FROM timers"}, {"sql", "shop", "SELECT * FROM service_calls"}} {
			out, err := s.server.Command(s.Context(), "", args...)
			left = fmt.Appendf(left, "\n%s%v", out, err)
		}
		s.Fatalf("the shop's calls do not end:%s", left)
	}
}

// undoWithCrashes kills the server twice while the replay uses the providers.
func (s *shop) undoWithCrashes() {
	progress := func() int64 { return s.providers.repeats.Load() + s.providers.quotes.Load() }
	before := progress()
	s.events.Go(func() { _, _ = s.server.Command(s.Context(), "", "rollback", "shop", "--with-state", "--yes") }) // the crash fails it
	for range 2 {
		if apiclient.Poll(s.Context(), 20*time.Second, 5*time.Millisecond, func() (bool, error) { return progress() > before+3, nil }) != nil {
			break
		}
		s.check(s.server.Kill())
		before = progress()
		s.check(s.server.Restart(s.Context()))
		s.paths.add("crash in a replay")
	}
	s.events.Wait()
	s.books() // waits for the end of the replay
	s.awaitCalls()
}

func (s *shop) checkLedger(when string) {
	if ledger := s.providers.payments(); len(ledger) != s.approved {
		s.Fatalf("%s, the ledger has %d payments instead of %d; the last is %+v", when, len(ledger), s.approved, ledger[len(ledger)-1])
	}
}

// books returns the receipts in the shop's state.
func (s *shop) books() (receipts []string) {
	for _, id := range s.orders {
		receipts = append(receipts, strings.Fields(string(s.call("/undo/book/"+id, nil, "")))...)
	}
	return receipts
}

func (s *shop) calls() (calls replayplan.Calls) {
	s.check(s.server.Get(s.Context(), "/v1/jobs/shop/held-calls?limit=10000", &calls))
	return calls
}

// made reports whether a call has made a payment, directly or through the peer.
func made(c *replayplan.EarlierCall, p payment) bool {
	return c.ID == p.key || p.via != "" && strings.HasSuffix(c.Path, "/"+p.via)
}

// account checks that the report explains each difference between the ledger and the books.
func (s *shop) account(when string) {
	s.checkLedger(when)
	calls, receipts, ledger := s.calls(), s.books(), s.providers.payments()[s.since:]
	reported := slices.Clone(calls.Unmade)
	for _, held := range calls.Held {
		reported = append(reported, held.Earlier...)
	}
	for _, p := range ledger {
		if !slices.Contains(receipts, p.receipt) && !slices.ContainsFunc(reported, func(c replayplan.EarlierCall) bool { return made(&c, p) }) {
			s.Errorf("%s, %+v is neither in the books nor in the report", when, p)
		}
	}
	for _, c := range calls.Unmade {
		s.paths.add("no longer made")
		if !slices.ContainsFunc(ledger, func(p payment) bool { return made(&c, p) }) {
			s.Errorf("%s, the report has %+v, which the ledger lacks", when, c)
		}
	}
}

// decideAll is an operator who completes a call with a receipt from the ledger, sends it if there is
// none, and drops some. Each decision lets a run continue to its next call.
func (s *shop) decideAll() {
	for calls := s.nextCalls(); calls.TotalHeld > 0; calls = s.nextCalls() {
		actions, ledger := map[string][]string{}, s.providers.payments()
		for _, held := range calls.Held {
			var body struct{ Ref string }
			s.check(json.Unmarshal(held.Body, &body))
			s.paths.add("held: " + string(held.Reason))
			identical := &replayplan.EarlierCall{Call: held.Call}
			paid := slices.IndexFunc(ledger, func(p payment) bool { return made(identical, p) })
			if paid < 0 {
				paid = slices.IndexFunc(ledger, func(p payment) bool { return p.ref == body.Ref })
			}
			action := "send"
			if s.random.IntN(8) == 0 {
				action = "drop"
			} else if paid >= 0 {
				action = "complete --status 200 --body " + ledger[paid].receipt
			}
			actions[action] = append(actions[action], held.ID)
		}
		s.decide(actions)
	}
}

// nextCalls waits until a call is held or all runs have completed. awaitCalls cannot see a message in
// flight, which may still lead to a call.
func (s *shop) nextCalls() (calls replayplan.Calls) {
	var open jobmanager.WorkflowRuns
	if !poll(s.Context(), func() bool {
		open = jobmanager.WorkflowRuns{}
		s.check(s.server.Get(s.Context(), apiclient.WorkflowPath("shop")+"?status=running,paused,failed", &open))
		calls = s.calls()
		return calls.TotalHeld > 0 || len(open.Runs) == 0
	}) {
		s.Fatalf("no call is held, but %d runs have not completed: %+v", len(open.Runs), open.Runs)
	}
	return calls
}

// decide passes the IDs of calls to weir calls, by the command's other arguments.
func (s *shop) decide(actions map[string][]string) {
	var commands sync.WaitGroup
	for _, action := range slices.Sorted(maps.Keys(actions)) {
		args := strings.Fields(action)
		s.paths.add(args[0])
		commands.Go(func() {
			if _, err := s.server.Command(s.Context(), "", slices.Concat([]string{"calls"}, args, []string{"shop"}, actions[action])...); err != nil {
				s.Error(err)
			}
		})
	}
	commands.Wait()
	s.awaitCalls()
	s.approved += len(actions["send"])
	s.checkLedger("after a decision")
}
