package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// Run resolves the start position "latest" in a step of its own, as a request to a broker would.
func (i *ingress) Run(ctx context.Context) error {
	if len(i.unresolved) > 0 {
		select {
		case <-time.After(i.process.world.plan.resolveTime):
		case <-ctx.Done():
			return nil
		}
		i.process.world.scheduler.add(&pending{
			lane: i.lane, kind: client, process: i.process,
			happen: func(verdict) { i.resolve() },
		})
	}
	<-ctx.Done()
	return nil
}

func (i *ingress) resolve() {
	i.logs.mu.Lock()
	defer i.logs.mu.Unlock()
	for _, p := range i.unresolved {
		p.Offset = int64(len(i.logs.topics[p.Topic][p.ID]))
		i.start, i.next = append(i.start, p), append(i.next, p)
	}
	i.unresolved = nil
	i.signal()
}

func (i *ingress) Positions() ([]router.Position, bool) {
	i.logs.mu.Lock()
	defer i.logs.mu.Unlock()
	return slices.Clone(i.start), len(i.unresolved) == 0
}

// onceRunning postpones a producer, in a run that starts at "latest", until the job has been reported
// as running. Every record written after that must be processed.
func onceRunning(produce func(*world)) func(*world) bool {
	return func(w *world) bool {
		if !w.plan.has("latest") || w.seenRunning.Load() {
			produce(w)
			return true
		}
		if w.idle() && !w.moving {
			w.revive()
		}
		return false
	}
}

// redeploy rolls the job back, or deploys it with the ingress IDs of a module without module.yaml.
func (w *world) redeploy() bool {
	if !w.idle() || w.moving {
		return false
	}
	if w.random.IntN(2) == 0 {
		w.wishFor("rollback", func(ctx context.Context, jobs *jobmanager.Manager) error {
			_, err := jobs.Rollback(ctx, jobName)
			return err
		})
		return true
	}
	job := w.job(1+w.random.IntN(4), 1+w.random.IntN(2))
	named := job.Ingresses[0]
	job.Ingresses = job.Ingresses[1:]
	for _, topic := range named.Topics {
		in := named
		in.ID, in.Topics, in.Start = topic.Topic, []functions.IngressTopic{topic}, functions.Start{}
		job.Ingresses = append(job.Ingresses, in)
	}
	w.wishFor(fmt.Sprintf("deploy the module alone, parallelism %d", job.Parallelism), func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, err := jobs.Deploy(ctx, job, jobmanager.DeployOptions{})
		return err
	})
	return true
}
