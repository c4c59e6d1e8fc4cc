package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// The shop pays for each purchase at the bank. It may then enter the payment in the books, which are
// another job.
const (
	shopJob, booksJob = "shop", "books"
	shopNamespace     = "trade"
	purchasesTopic    = "sim-purchases"
	purchaseType      = "shop/purchase"
	entryType         = "books/entry"
	paymentDeadline   = 3 * time.Second
	reserved          = "reserved" // the handler for the result of a reservation, and the last part of its path
)

// The states of a purchase.
const (
	purchaseOpen     = "open"
	purchasePaid     = "paid"
	purchaseBooked   = "paid and booked"
	purchaseUnbooked = "paid, and the booking failed"
	purchaseFailed   = "failed"
	purchaseExpired  = "expired"
)

type purchase struct {
	ID     int
	Slow   bool  `json:",omitempty"` // see callBank
	Quoted bool  `json:",omitempty"` // its payment has a Quote, which differs in a replay
	Quote  int64 `json:",omitempty"`
	Waited bool  `json:",omitempty"` // see payAgain
	Due    bool  `json:",omitempty"` // the delay after its reservation has ended
}

func (o purchase) key() string { return fmt.Sprint("order-", o.ID) }

// shopModel belongs to the scheduler's goroutine.
type shopModel struct {
	orders  int
	wasPaid map[string]bool // by key; false if it expired before any payment
}

func shop() *sideJob {
	return &sideJob{
		name: shopJob, namespace: shopNamespace, topic: purchasesTopic, target: purchaseType,
		module: func(w *world, _ int) runtimetest.Module {
			handlers := []functions.HandlerSpec{{Name: bankID, Access: abi.AccessInternal}, {Name: booksJob, Access: abi.AccessInternal}, {Name: reserved, Access: abi.AccessInternal}}
			return runtimetest.Module{{Type: purchaseType, States: []string{sideState}, Handlers: handlers, Run: w.purchase}}
		},
		configure: (*world).configureShop, committed: (*world).checkShop, tend: (*world).decideRemaining,
	}
}

func books() *sideJob {
	return &sideJob{
		name: booksJob, namespace: shopNamespace, committed: (*world).checkBooks,
		module: func(*world, int) runtimetest.Module {
			return runtimetest.Module{{Type: entryType, States: []string{sideState}, Run: func(c *runtimetest.Call) error {
				c.Set(0, fmt.Appendf(nil, "%s+", c.States[0]))
				c.Put(sideTopic, c.Key, nil)
				return nil
			}}}
		},
	}
}

func (p *plan) preparePurchases(r *rand.Rand) {
	p.prepareSideJob(r)
	p.remembersKeys, p.externalFaults = 24*time.Hour, r.IntN(2)*r.IntN(400)
	p.events = max(p.events, 20)
}

func (w *world) configureShop(job *functions.Job) {
	retry := functions.Retry{Attempts: 3, Backoff: time.Millisecond, MaxBackoff: time.Millisecond} // too short for jitter
	job.Services = []functions.Service{{
		ID: bankID, URL: "http://bank.invalid", Timeout: bankTimeout,
		Concurrency: 8, Retry: retry, RetryOn: []int{http.StatusServiceUnavailable},
	}}
	job.Services[0].RemembersKeys = w.plan.remembersKeys
	if w.plan.has("bookings") {
		job.Services = append(job.Services, functions.Service{ID: booksJob, Job: booksJob, Timeout: 10 * time.Second, Concurrency: 8, Retry: retry})
		job.Services[1].RemembersKeys = 24 * time.Hour
	}
	if w.plan.has("undos") {
		job.RestorePoints = functions.RestorePoints{Every: time.Second, KeepFor: 1000 * time.Hour, KeepInput: !w.plan.has("noKeptInput")}
	}
}

func (w *world) producePurchase() {
	w.shop.orders++
	o := purchase{ID: w.shop.orders, Slow: w.random.IntN(2) == 0, Quoted: w.plan.has("quotes") && w.random.IntN(2) == 0}
	w.scheduler.note("purchase %+v", o)
	w.logs.produce(purchasesTopic, o.key(), string(encode(o)))
}

// purchase is the shop's function.
func (w *world) purchase(c *runtimetest.Call) error {
	call := func(service, path string, body []byte) {
		c.Effect(abi.Op{Kind: abi.Request, Target: []byte(service), Type: []byte(http.MethodPost), Key: []byte(path), Topic: []byte(service), Value: body})
	}
	status, _ := strconv.Atoi(string(abi.PseudoHeader(c.Ext, abi.HeaderStatus)))
	succeeded, state := status/100 == 2, string(c.States[0])
	switch handler := string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)); {
	case handler == booksJob && succeeded:
		state = purchaseBooked
	case handler == booksJob:
		state = purchaseUnbooked
	case handler == reserved:
		c.SendLater(purchaseType, c.Key, abi.PseudoHeader(c.Ext, abi.HeaderTag), repeatDelay.Milliseconds(), "")
	case handler == "" && len(c.Value) > 0:
		var o purchase
		if err := json.Unmarshal(c.Value, &o); err != nil {
			return err
		}
		if state != "" && !o.Due {
			w.payAgain(c, o, call)
			return nil
		}
		state = cmp.Or(state, purchaseOpen)
		if w.plan.has("reservations") && !o.Due {
			o.Due = true
			c.Effect(abi.Op{
				Kind: abi.Request, Target: []byte(bankID), Type: []byte(http.MethodPost), Key: []byte("/" + reserved), Topic: []byte(reserved),
				Value: c.Value, Ext: abi.AppendHeader(nil, abi.HeaderTag, encode(o)),
			})
			break
		}
		if o.Quoted {
			o.Quote = c.Now
		}
		call(bankID, "/charges", encode(o))
		if w.plan.has("paymentDeadlines") {
			c.SendLater(purchaseType, c.Key, nil, paymentDeadline.Milliseconds(), "")
		}
	case state != purchaseOpen:
	case handler != bankID:
		state = purchaseExpired
	case !succeeded:
		state = purchaseFailed
	default:
		state = purchasePaid
		if w.plan.has("bookings") {
			call(booksJob, "/"+entryType+"/"+c.Key, nil)
		}
	}
	c.Set(0, []byte(state))
	c.Put(sideTopic, c.Key, []byte(state))
	return nil
}

// checkShop checks that a purchase which counts as paid has been paid, and never expires afterwards.
func (w *world) checkShop(c, last *sideCommit) {
	restored := last != nil && c.Restored != last.Restored
	if restored && !w.plan.has("noKeptInput") && c.Report.Time < last.Report.Time { // with kept input, an undo starts a report
		w.bank.noteRevert()
	} else if restored {
		w.bank.noteRewind(w.shop.orders)
		w.reach("undo with services")
	}
	for _, key := range c.keys() {
		switch state := c.values[key]; {
		case state == purchaseExpired && w.shop.wasPaid[key]:
			w.violate("payments", "%s was paid in time, and has expired in manifest %d", key, c.Number)
		case state == purchaseExpired:
			w.reach("purchase expired")
			w.shop.wasPaid[key] = false
		case !strings.HasPrefix(state, purchasePaid):
		case !w.bank.hasCharged(key):
			w.violate("payments", "%s is paid in manifest %d, but not at the bank", key, c.Number)
		default:
			if _, settled := w.shop.wasPaid[key]; !settled {
				w.shop.wasPaid[key] = true
			}
		}
	}
}

// shopComplete reports whether every purchase has a final state.
func (w *world) shopComplete() bool {
	c := w.sides.latest(shopJob)
	if c == nil || len(c.values) < w.shop.orders || !w.idle() {
		return false
	}
	for _, state := range c.values {
		if state == purchaseOpen || state == purchasePaid && w.plan.has("bookings") {
			return false
		}
	}
	return true
}

// checkBooks checks that a call between jobs takes effect once, unless an operator or a plan allows more.
func (w *world) checkBooks(c, _ *sideCommit) {
	for _, key := range c.keys() {
		w.mu.Lock()
		allowed := 1 + w.sentBookings[key]
		w.mu.Unlock()
		if n := len(c.values[key]); n > allowed && !w.bank.mayHaveRepeated(key) {
			w.violate("job-calls", "%s is in the books %d times", key, n)
		}
	}
}

// checkBooked checks that the books have every entry whose result the shop has.
func (w *world) checkBooked(where string, shop, books *sideCommit) {
	for _, key := range shop.keys() {
		if shop.values[key] != purchaseBooked {
			continue
		}
		w.reach("booking")
		if books.values[key] == "" {
			w.violate("job-calls", "%s: checkpoint %d of the shop has booked %s, which checkpoint %d of the books lacks", where, shop.Number, key, books.Number)
		}
	}
}

func (w *world) judgeBooks() {
	w.checkBooked("at the end", w.sides.latest(shopJob), w.sides.latest(booksJob))
}

// deliverJobCall carries a call of the host's jobs to another job. The request and the response are steps, and either can be lost.
func (p *process) deliverJobCall(in *process) router.Dispatch {
	return func(ctx context.Context, call *router.Call) (router.Answer, error) {
		lane := fmt.Sprintf("job/%s/%v", call.Key, functions.Ext(call.Ext, router.TagRelease) != nil)
		if p.roundTrip(ctx, lane) != proceed {
			return router.Answer{}, errConnection
		}
		answer, err := in.dispatchVia(ctx, int(in.jobCalls.Add(1)), call)
		if p.roundTrip(ctx, lane+"/response") != proceed {
			return router.Answer{}, errConnection
		}
		return answer, err
	}
}
