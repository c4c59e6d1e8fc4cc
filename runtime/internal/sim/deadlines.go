package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Each invoice of the job "invoices" expires after an hour, through a delayed message or in a workflow.
// Some are paid in time, but during an outage that outlasts the hour.
const (
	invoicesJob   = "invoices"
	invoicesTopic = "sim-invoices"
	invoiceType   = "invoices/invoice"
	dunningType   = "invoices/dunning"
	invoiceTerm   = time.Hour
)

// invoiceModel belongs to the scheduler's goroutine.
type invoiceModel struct {
	opened  []time.Time       // by number
	outcome map[string]string // what an outage must end in
}

// invoiceKey returns the key of an invoice. The odd ones have a workflow.
func invoiceKey(n int) string { return fmt.Sprint([]string{"timer-", "run-"}[n%2], n) }

func invoices() *sideJob {
	return &sideJob{
		name: invoicesJob, namespace: "default", topic: invoicesTopic, target: invoiceType, committed: (*world).checkInvoices,
		module: func(*world, int) runtimetest.Module {
			return runtimetest.Module{
				{Type: invoiceType, States: []string{sideState}, Run: invoice},
				runtimetest.Workflow(dunningType, (&guests.Guest{Body: dunning}).Activate),
			}
		},
		configure: func(_ *world, job *functions.Job) {
			job.Compatibility, job.Workflows.Retention = functions.Release070, 1000*time.Hour
			job.Modules[0].Description.Features = []string{abi.FeatureOrderedWorkflows, abi.Edition3.Feature()}
		},
	}
}

// invoice also forwards a payment, "pay KEY ROUTE". Each h of the route is a hop to another key, and an n
// is a short delay.
func invoice(c *runtimetest.Call) error {
	words := append(strings.Fields(string(c.Value)), "", "")
	event, key, route := words[0], words[1], words[2]
	rest := []byte("pay " + key + " " + route[min(len(route), 1):])
	switch {
	case event == "pay" && strings.HasPrefix(route, "h"):
		c.Send(invoiceType, "hop-"+route, rest)
	case event == "pay" && route != "":
		c.SendLater(invoiceType, c.Key, rest, 50, "")
	case event == "pay" && strings.HasPrefix(key, "run-"):
		c.Send(dunningType+"#signal.paid", key, nil)
	case event == "pay":
		c.Send(invoiceType, key, []byte("paid"))
	case event == "issue" && strings.HasPrefix(c.Key, "run-"):
		c.Send(dunningType, c.Key, nil)
	case event == "issue":
		c.Set(0, []byte("open"))
		c.SendLater(invoiceType, c.Key, []byte("expired"), invoiceTerm.Milliseconds(), "")
	case len(c.States[0]) == 0 || string(c.States[0]) == "open":
		c.Set(0, c.Value)
	}
	return nil
}

func dunning(r *guests.Run) abi.Record {
	if len(r.Settings) == 0 {
		r.Write(guests.Command(abi.RecordSetting, abi.EditionSetting, "", "3"))
	}
	deadline, outcome := r.Step(guests.Sleep(invoiceTerm.Milliseconds())), "paid"
	r.Step(guests.Command(abi.RecordSend, invoiceType, r.Key, "open"))
	if r.Await(r.Step(guests.Wait("paid")), deadline).Step == deadline {
		outcome = "expired"
	}
	r.Step(guests.Command(abi.RecordSend, invoiceType, r.Key, outcome))
	return guests.Return("")
}

func (w *world) issueInvoice() {
	key := invoiceKey(len(w.invoices.opened))
	w.invoices.opened = append(w.invoices.opened, time.Now())
	w.scheduler.note("issue %s", key)
	w.logs.produce(invoicesTopic, key, "issue")
}

// missDeadlines is an outage of 2 hours, at whose start most open invoices are paid.
func (w *world) missDeadlines() bool {
	m, c := &w.invoices, w.sides.latest(invoicesJob)
	var open []string
	for n, at := range m.opened {
		if key := invoiceKey(n); c != nil && c.values[key] == "open" && m.outcome[key] == "" && time.Since(at) < invoiceTerm {
			open = append(open, key)
		}
	}
	if len(open) == 0 || !w.established() {
		return false
	}
	if m.outcome == nil {
		m.outcome = map[string]string{}
	}
	w.endAll()
	for n, key := range open {
		m.outcome[key] = pick(w.random, "paid", "paid", "expired")
		if m.outcome[key] == "paid" {
			payment := "pay " + key + " " + pick(w.random, "", "h", "hhh", "hnh")
			w.scheduler.note("%s", payment)
			w.logs.produce(invoicesTopic, "payer-"+strconv.Itoa(n), payment)
		}
	}
	w.stayDown(2 * invoiceTerm)
	w.begin()
	return true
}

// checkInvoices checks that an outage has not changed an outcome, or that the job warns of it.
func (w *world) checkInvoices(c, _ *sideCommit) {
	warned := slices.ContainsFunc(c.Warnings, func(raised checkpoint.Warning) bool { return raised.Code == "timers-before-backlog" })
	for _, key := range c.keys() {
		switch got, want := c.values[key], w.invoices.outcome[key]; {
		case want == "" || got == "open":
		case got == want:
			kind, _, _ := strings.Cut(key, "-")
			w.reach(kind + " " + got + " after an outage")
		case !warned:
			w.violate("deadlines", "invoice %s is %s in manifest %d; without the outage it would be %s", key, got, c.Number, want)
		}
	}
}

func (w *world) invoicesSettled() bool {
	c := w.sides.latest(invoicesJob)
	for key := range w.invoices.outcome {
		if c.values[key] == "open" {
			return false
		}
	}
	return true
}
