package metrics

import (
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/internal/base/storagewatch"
)

// limitingFor is how long the budget is shown as limiting after it has delayed a checkpoint.
const limitingFor = 10 * time.Second

const operation = attribute.Key("operation")

// StorageUsage describes the S3 requests that all processes send for a job.
type StorageUsage struct {
	RequestsPerSecond float64               `json:"requestsPerSecond" doc:"Average of the last 10 seconds, including retries and compaction."`
	Budget            int                   `json:"budget" doc:"Requests per second at which the auto interval is lengthened, or 0 if no budget applies."`
	Limiting          bool                  `json:"limiting" doc:"True if the budget has delayed a checkpoint in the last 10 seconds."`
	Requests          storagewatch.Requests `json:"requests" doc:"Totals since the JobManager started."`
}

// Budgeted records the request budget of a checkpoint, and whether it caused a delay.
func (c *Job) Budgeted(budget int, delayed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.budget = budget; delayed {
		c.limitedAt = time.Now()
	}
}

// storageUsage returns nil if the storage counts no requests.
func (c *Job) storageUsage() *StorageUsage {
	total, rate := c.Storage.Watch.Usage()
	if total.Sum() == 0 {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return &StorageUsage{RequestsPerSecond: rate, Budget: c.budget, Limiting: time.Since(c.limitedAt) < limitingFor, Requests: total}
}

func (i *Instruments) observeStorage(o metric.Observer, job attribute.KeyValue, c *Job) {
	of := metric.WithAttributes(job)
	o.ObserveFloat64(i.gauges["weir.checkpoint.storageUnavailable"], asNumber(c.Storage.Condition().Outage), of)
	u := c.storageUsage()
	if u == nil {
		return
	}
	o.ObserveFloat64(i.gauges["weir.checkpoint.requestBudget"], float64(u.Budget), of)
	o.ObserveFloat64(i.gauges["weir.checkpoint.requestBudgetLimiting"], asNumber(u.Limiting), of)
	for kind, n := range map[string]int64{"write": u.Requests.Write, "read": u.Requests.Read, "list": u.Requests.List, "delete": u.Requests.Delete} {
		o.ObserveInt64(i.counts["weir.checkpoint.numStorageRequests"], n, metric.WithAttributes(job, operation.String(kind)))
	}
}

func asNumber(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
