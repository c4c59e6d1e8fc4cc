package sim

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// repeatDelay is long enough for an operator to acknowledge the report meanwhile.
const repeatDelay = 2 * time.Second

// listLogs is jobmanager.Config.Logs.
func (p *process) listLogs(_ context.Context, in *functions.Ingress, _ time.Time) (all []router.Log, _ error) {
	b := p.world.logs
	b.mu.Lock()
	for _, t := range in.Topics {
		for id, records := range b.topics[t.Topic] {
			partition := router.Partition{Ingress: in.ID, Topic: t.Topic, ID: int32(id)}
			all = append(all, router.Log{Partition: partition, Cluster: siteID(in.Cluster), End: int64(len(records)), Group: -1, AtTime: -1})
		}
	}
	b.mu.Unlock()
	return all, p.comes("logs")
}

// rewindShop makes the shop read its purchases again, in all partitions or the first. The bank then
// checks that none is paid again without a decision.
func (w *world) rewindShop() {
	change := offsetplan.OffsetChange{To: pick(w.random, "earliest", purchasesTopic+"/0=0"), By: "sim"}
	p, acknowledge := w.front.Load(), w.random.IntN(2) == 0
	w.wishFor("set the shop's offsets to "+change.To, func(ctx context.Context, jobs *jobmanager.Manager) error {
		view, err := jobs.SetOffsets(ctx, shopJob, change)
		if err := p.after("rewind", err); err != nil || view.Repeated == 0 {
			return err
		}
		if !view.HoldsCalls {
			w.violate("payments", "%d purchases are read again, and their calls are not held", view.Repeated)
		}
		if !acknowledge {
			return nil
		}
		time.Sleep(repeatDelay / 4)
		if err := p.after("decide", w.decide(ctx, jobs, func() string { return "complete" })); err != nil {
			return err
		}
		if _, err = jobs.AcknowledgeRestoreReport(ctx, shopJob); err == nil {
			w.reach("new offsets acknowledged")
		}
		return err
	})
}

// payAgain handles a purchase that the shop already has, as a careless program would: it pays with a
// new quote, at once or after a delay.
func (w *world) payAgain(c *runtimetest.Call, o purchase, call func(service, path string, body []byte)) {
	w.reach("purchase read again")
	if o.Slow && !o.Waited {
		o.Waited = true
		c.SendLater(purchaseType, c.Key, encode(o), repeatDelay.Milliseconds(), "")
		return
	}
	o.Quote = c.Now
	call(bankID, "/charges", encode(o))
}
