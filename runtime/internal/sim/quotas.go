package sim

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The job "cache" stores values of the requested sizes, in a namespace with a quota.
const (
	cacheJob       = "cache"
	cacheNamespace = "tenant"
	blobType       = "cache/blob"
	cacheKeys      = 6
	cacheQuota     = 32 << 10
	// entryOverhead is the most that may be charged for an entry beside its value.
	entryOverhead = 64
)

// quotaModel is the model of "charged bytes agree with stored bytes, and a namespace that deletes its
// data can write again".
type quotaModel struct {
	limited atomic.Bool
	writers atomic.Int64
}

func cache() *sideJob {
	return &sideJob{
		name: cacheJob, namespace: cacheNamespace, tend: (*world).limitCache,
		module: func(*world, int) runtimetest.Module {
			return runtimetest.Module{{Type: blobType, States: []string{sideState}, Run: storeBlob}}
		},
	}
}

// storeBlob stores as many bytes as the request says. 0 deletes the value.
func storeBlob(c *runtimetest.Call) error {
	size, err := strconv.Atoi(string(c.Value))
	var value []byte
	if size > 0 {
		value = make([]byte, size)
	}
	c.Set(0, value)
	return err
}

func (w *world) limitCache(ctx context.Context, jobs *jobmanager.Manager) error {
	if w.quota.limited.Load() {
		return nil
	}
	quota := functions.Quota{Storage: cacheQuota}
	if w.plan.has("stateQuota") {
		quota = functions.Quota{State: cacheQuota}
	}
	_, err := jobs.SetQuota(ctx, cacheNamespace, quota)
	w.quota.limited.Store(err == nil)
	return err
}

// writeSomeBlob tries once to write or delete a value.
func (w *world) writeSomeBlob() bool {
	if !w.quota.limited.Load() || !w.established() {
		return false
	}
	w.writeBlob(w.random.IntN(cacheKeys), min(w.random.IntN(5), 1)*(1+w.random.IntN(cacheQuota/2)), w.random.IntN(4), nil)
	return true
}

// writeBlob starts a client that sends one request through a TaskManager. It stores the status, if it gets one.
func (w *world) writeBlob(key, size, via int, status *atomic.Int64) {
	call := &router.Call{Namespace: cacheNamespace, Type: blobType, Key: fmt.Append(nil, "blob-", key), Body: fmt.Append(nil, size)}
	w.scheduler.note("write %d bytes to %s", size, call.Key)
	w.quota.writers.Add(1)
	lane := fmt.Sprint("client/blob/", w.scheduler.steps)
	w.clients.Go(func() {
		defer w.quota.writers.Add(-1)
		if w.scheduler.hold(nil, client, lane) == died {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second+time.Duration(size))
		defer cancel()
		answer, _ := w.front.Load().dispatchVia(ctx, via, call)
		if answer.Status == http.StatusTooManyRequests {
			w.reach("write refused at the quota")
		}
		if status != nil {
			status.Store(int64(answer.Status))
		}
	})
}

func (w *world) cacheIdle() bool { return w.quota.limited.Load() && w.quota.writers.Load() == 0 }

// mustWriteBlob repeats a write for a while, because a quota follows the data with a delay.
func (w *world) mustWriteBlob(key, size int) {
	var status atomic.Int64
	for try := 0; try < 20 && !w.violated(); try++ {
		w.writeBlob(key, size, try, &status)
		if w.until(w.cacheIdle); status.Load()/100 == 2 {
			return
		}
		w.wait(2 * time.Second)
	}
	w.violate("quota", "a write of %d bytes gets status %d, although the namespace has %d values under a quota of %d bytes",
		size, status.Load(), len(w.sides.latest(cacheJob).values), cacheQuota)
}

// judgeQuota deletes the namespace's data, and fills its quota again.
func (w *world) judgeQuota() {
	w.mustWriteBlob(0, 0) // the job runs, and all earlier writes have ended
	w.compareCharge()
	for key := range cacheKeys {
		w.mustWriteBlob(key, 0)
	}
	w.compareCharge()
	w.mustWriteBlob(0, cacheQuota*7/8/len(w.front.Load().tasks))
	w.compareCharge()
}

func (w *world) compareCharge() {
	w.wait(time.Second)
	leader, c := w.front.Load().leader.Load(), w.sides.latest(cacheJob)
	view, err := leader.jobs.Quota(leader.ctx, cacheNamespace)
	var stored int64
	for _, value := range c.values {
		stored += int64(len(value))
	}
	if charged := view.Used.Storage; err != nil || charged < stored || charged > stored+int64(len(c.values))*entryOverhead {
		w.violate("quota", "the namespace is charged for %+v, and stores %d bytes in %d values: %v", view.Stored, stored, len(c.values), err)
	}
}
