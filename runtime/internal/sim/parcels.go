package sim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// A parcel is a message that follows a random route. Each stop on the route uses one feature, such
// as a service call or a window, and writes a receipt. The routes determine the expected receipts.

const (
	parcelsTopic   = "sim-parcels"
	receiptsTopic  = "sim-receipts"
	returnsTopic   = "sim-returns" // dead letters
	receiptsEgress = "sim/receipts"
	hubType        = "sim/hub"
	parcelModule   = "parcels"
	parcelKeys     = 3
)

// The stops of a route.
const (
	stopIngress      = 'i'
	stopStep         = 't'
	stopBrokenStep   = 'T' // fails the parcel's whole record
	stopHold         = 'h'
	stopComplete     = 'c'
	stopReject       = 'C' // fails instead of completing
	stopService      = 's'
	stopBrokenCall   = 'S' // the service fails every attempt
	stopRemote       = 'r'
	stopBrokenRemote = 'R' // the function fails, so the parcel becomes a dead letter
	stopDelay        = 'd'
	stopWindow       = 'w'
)

// errTerminal makes a message a dead letter without retries.
const errTerminal = runtimetest.FailureCode(abi.CodeTerminal + http.StatusConflict - 400)

// parcelPlan has the settings of the parcel workload.
type parcelPlan struct {
	services, remotes, steps, windows, workflows int // 1 if routes have such stops, or 0

	connections  int // to the service and to the endpoint
	evictEvery   int // see workflowguest.Guest
	distribution string
	invalid      functions.InvalidPolicy
	window       functions.Windows
	merges       bool // the window function has the optional merge handler
	coolDown     time.Duration
}

func (p *plan) prepareParcels(r *rand.Rand) {
	p.parcels = parcelPlan{
		services: p.times["services"], remotes: p.times["remotes"], steps: p.times["steps"], windows: p.times["windows"], workflows: p.times["workflows"],
		connections: 1 + r.IntN(4), evictEvery: r.IntN(5), window: drawWindows(r), merges: r.IntN(2) == 0,
		distribution: pick(r, functions.DistributeByKey, functions.DistributeForward, functions.DistributeRebalance),
		invalid:      pick(r, functions.InvalidDeadLetter, functions.InvalidSkip),
		coolDown:     pick(r, 2*time.Second, time.Hour, time.Hour),
	}
	p.atMost("inputs", 2)
	p.atMost("calls", 1)
	p.atMost("orders", 3)
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

type parcel struct {
	ID    int
	Route string
	Hop   int    // index of the current stop
	Time  int64  `json:",omitempty"` // event time; 0 for a request
	Delay int64  `json:",omitempty"` // milliseconds at stopDelay
	Due   int64  `json:",omitempty"` // set while it is delayed
	From  string `json:",omitempty"` // the address of the previous stop
	Seq   int64  `json:",omitempty"` // the count of that address
}

func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("sim: " + err.Error())
	}
	return b
}

func (p parcel) stop() byte { return p.Route[p.Hop] }

// address returns the function and key of the current stop.
func (p parcel) address() (function, key string) {
	function, n := hubType, p.ID/(p.Hop+1)+p.Hop
	switch p.stop() {
	case stopRemote, stopBrokenRemote:
		function = porterType
	case stopWorkflow:
		return courierType, fmt.Sprint("p", p.ID, ".", p.Hop)
	case stopWindow:
		function, n = windowType, p.ID%2
	case stopHold, stopComplete:
		n = p.ID / 2
	}
	return function, fmt.Sprint("p", n%parcelKeys)
}

// next returns the parcel as an address with the given count sends it on, or false at its last stop.
func (p parcel) next(from string, count int64) (parcel, bool) {
	p.Hop, p.Due, p.From, p.Seq = p.Hop+1, 0, from, count
	return p, p.Hop < len(p.Route)
}

// isParcelKey also matches the stored keys of porterType, and the keys of tasks.
func isParcelKey(key []byte) bool { return key[0] == 'p' || key[0] == 't' }

// newParcel returns a parcel whose route has up to 3 random stops after the given ones.
func (w *world) newParcel(route ...byte) parcel {
	plan := &w.plan.parcels
	stops := slices.Concat([]byte{stopDelay},
		slices.Repeat([]byte{stopService, stopService, stopService, stopBrokenCall}, plan.services),
		slices.Repeat([]byte{stopWorkflow}, 5*plan.workflows),
		slices.Repeat([]byte{stopRemote}, 4*plan.remotes))
	for range w.random.IntN(min(len(stops)+1, 4)) {
		route = append(route, pick(w.random, stops...))
	}
	w.ledger.lastID++
	p := parcel{ID: w.ledger.lastID, Route: string(route), Delay: 1 + w.random.Int64N(500)}
	if w.plan.has("lulls") && w.random.IntN(2) == 0 {
		p.Delay += sleepyDelay.Milliseconds()
	}
	return p
}

// hub is the function of all stops that need no function of their own.
func (w *world) hub(c *runtimetest.Call) error {
	var p parcel
	value, result := c.Value, abi.PseudoHeader(c.Ext, abi.HeaderTag)
	if result != nil {
		value = result
	}
	if err := json.Unmarshal(value, &p); err != nil {
		return err
	}
	if plan := &w.plan.parcels; plan.windows > 0 && plan.window.EventTime() && p.Time != 0 && c.Time != p.Time {
		w.violate(p.check(), "%+v arrives with event time %d", p, c.Time)
	}
	n := c.Int(count) + 1
	switch stop := p.stop(); {
	case result != nil:
		w.service.checkResult(p, c)
	case stop == stopService || stop == stopBrokenCall:
		c.Effect(serviceCall(c.Value))
		return nil
	case stop == stopDelay && p.Due == 0:
		p.Due = c.Now + p.Delay
		c.SendLater(hubType, c.Key, encode(p), p.Delay, "")
		return nil
	case c.Now < p.Due:
		w.violate("timers", "%+v arrives %d ms early", p, p.Due-c.Now)
	case stop == stopReject:
		return errTerminal
	case stop == stopHold:
		c.Effect(abi.Op{Kind: abi.Hold, Topic: encode(p.ID)})
	case stop == stopComplete:
		c.Effect(abi.Op{Kind: abi.Complete, Topic: encode(p.ID), Value: encode(receipt{Parcel: p, Count: n})})
	}
	c.SetInt(count, n)
	c.Put(receiptsEgress, c.Key, encode(receipt{Parcel: p, Count: n}))
	if next, ok := p.next(c.Key, n); ok {
		function, key := next.address()
		c.Send(function, key, encode(next))
	}
	return nil
}

func (w *world) parcelFunctions() runtimetest.Module {
	m := runtimetest.Module{
		{Type: hubType, States: []string{"count"}, Run: w.hub},
		{Type: splitType, Step: true, Run: split}, {Type: sortType, Step: true, Run: sortParcel},
	}
	if w.plan.parcels.windows > 0 {
		m = append(m, runtimetest.Function{Type: windowType, States: []string{"parcels:json"}, Run: w.window})
	}
	if w.plan.parcels.workflows > 0 {
		m = append(m, w.workflowFunctions()...)
	}
	return m
}

// addParcels adds the workload's settings to a job.
func (w *world) addParcels(job *functions.Job) {
	plan := &w.plan.parcels
	out := job.Egresses[0]
	out.ID, out.Topic, out.Topics = receiptsEgress, receiptsTopic, []string{receiptsTopic}
	job.Ingresses[0].Watermark.Strategy = functions.WatermarkNone
	job.Ingresses, job.Egresses = append(job.Ingresses, plan.ingress(out.Cluster)), append(job.Egresses, out)
	job.Services = []functions.Service{plan.service()}
	module := functions.Module{
		File: parcelModule, Digest: parcelModule + job.Modules[0].Digest, Description: w.parcelFunctions().Description(),
		DeadLetter: returnsTopic, Retry: functions.Retry{Attempts: 100, Backoff: firingOutage, MaxBackoff: firingOutage},
	}
	for i := range module.Description.Functions {
		switch spec := &module.Description.Functions[i]; spec.Type.String() {
		case hubType:
			spec.Handlers = []functions.HandlerSpec{{Name: resultHandler, Access: abi.AccessInternal}}
		case windowType:
			plan.describeWindows(spec)
		}
	}
	job.Modules = append(job.Modules, module)
	if plan.remotes > 0 {
		job.Modules = append(job.Modules, plan.remoteModule(w.plan.has("partialResults")))
	}
	if w.plan.has("lulls") {
		job.Autoscale = &functions.Autoscale{Max: 4, IdleAfter: idleAfter, CoolDown: plan.coolDown}
	}
}
