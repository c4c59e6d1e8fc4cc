package integration_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
)

const (
	backfillRecords = 50_000
	// backfillLead is how many records a backfill may read beyond its watermark.
	backfillLead = 25_000
)

// backfillKey is long, which keeps the tasks' queues short.
var backfillKey = strings.Repeat(".", 200)

// leadMeter is a function that takes 20,000 records per second, which causes backpressure. Records
// are 1 ms apart, so their distance from the watermark is the number that a window would keep.
type leadMeter struct {
	mu         sync.Mutex
	read, peak int64
	origin     int64 // event time before the first record
}

func (m *leadMeter) module() runtimetest.Module {
	return runtimetest.Module{{Type: "t/entry", EventTime: &functions.EventTimeSpec{}, Run: func(c *runtimetest.Call) error {
		m.mu.Lock()
		m.read++
		m.peak = max(m.peak, c.Time-max(c.Watermark(), m.origin))
		rests := m.read%100 == 0
		m.mu.Unlock()
		if rests {
			time.Sleep(5 * time.Millisecond)
		}
		return nil
	}}}
}

func (m *leadMeter) result() (read, peak int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.read, m.peak
}

func (k *kafkaInput) writeHistory(partition int32, origin int64, records int) {
	times := make([]int64, records)
	for i := range times {
		times[i] = origin + 1 + int64(i)
	}
	k.write(k.plain, partition, backfillKey, times...)
}

func TestABackfillWaitsForQuietPartitionsToBecomeIdle(t *testing.T) {
	for name, test := range map[string]struct {
		tasks   int
		prepare func(*kafkaInput, *functions.Job)
	}{
		"same task":  {1, func(k *kafkaInput, _ *functions.Job) { k.growTo(2) }},
		"other task": {2, func(k *kafkaInput, _ *functions.Job) { k.growTo(2) }},
		"all tasks":  {2, func(k *kafkaInput, _ *functions.Job) { k.growTo(4) }},
		"other ingress": {2, func(k *kafkaInput, job *functions.Job) {
			_, err := kadm.NewClient(k.plain).CreateTopic(k.t.Context(), 2, 1, nil, "empty")
			k.check(err)
			other := job.Ingresses[0]
			other.ID, other.Topics = "other", []functions.IngressTopic{other.Topics[0]}
			other.Topics[0].Topic, job.Ingresses[0].Watermark.IdleTimeout = "empty", 0
			job.Ingresses = append(job.Ingresses, other)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var meter leadMeter
				k := newKafkaInput(t, 1, false)
				k.writeHistory(0, 0, backfillRecords)
				c := k.start(meter.module())
				job := rollupJob(c, test.tasks, functions.Watermark{IdleTimeout: 10 * time.Second})
				test.prepare(k, job)
				c.Deploy(job)
				time.Sleep(6 * time.Second) // with settlesOn, one timeout and twice the time for the records
				view := settlesOn(t, c)
				if read, peak := meter.result(); read < backfillRecords || peak > backfillLead || view.EventTime.Late > 0 {
					t.Errorf("read %d records, up to %d beyond the watermark; %+v", read, peak, view.EventTime)
				}
			})
		})
	}
}

func TestABackfillWaitsOnlyOnceForPartitionsThatEndEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var meter leadMeter
		k := newKafkaInput(t, 3, false)
		k.writeHistory(0, 0, 2*backfillRecords)
		k.writeHistory(1, 0, backfillLead)
		c := k.start(meter.module())
		c.Deploy(rollupJob(c, 2, functions.Watermark{IdleTimeout: time.Minute}))
		time.Sleep(time.Minute)
		if view := settlesOn(t, c); view.In != 2*backfillRecords+backfillLead || view.EventTime.Late > 0 {
			t.Errorf("read %d records; %+v", view.In, view.EventTime)
		}
	})
}

func TestABackfillWaitsForAnOpenTransactionInAnEmptyPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var meter leadMeter
		k := newKafkaInput(t, 2, false)
		k.writeHistory(0, 0, backfillRecords)
		k.check(k.transactional.BeginTransaction())
		k.write(k.transactional, 1, "first", 1)
		c := k.start(meter.module())
		c.Deploy(rollupJob(c, 1, functions.Watermark{IdleTimeout: time.Second}))
		if view := settlesOn(t, c); !view.EventTime.Watermark.IsZero() || view.In > backfillLead+10_000 { // it reads on until the survey finds the transaction
			t.Errorf("read %d records; %+v", view.In, view.EventTime)
		}
		k.check(k.transactional.EndTransaction(t.Context(), kgo.TryCommit))
		if view := settlesOn(t, c); view.In != backfillRecords+1 || view.EventTime.Late > 0 {
			t.Errorf("read %d records; %+v", view.In, view.EventTime)
		}
	})
}

func TestABackfillOfFewLargeRecordsWaitsToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const records = 1500
		var meter leadMeter
		k := newKafkaInput(t, 2, false)
		for at := range int64(records) {
			k.check(k.plain.ProduceSync(t.Context(), &kgo.Record{Key: []byte("k"), Value: make([]byte, 10<<10), Timestamp: time.UnixMilli(at + 1)}).FirstErr())
		}
		c := k.start(meter.module())
		c.Deploy(rollupJob(c, 1, functions.Watermark{IdleTimeout: 15 * time.Second}))
		if view := settlesOn(t, c); view.In > records/2 {
			t.Errorf("read %d records before the empty partition was idle", view.In)
		}
		if view := settlesOn(t, c); view.In != records {
			t.Errorf("read %d records; %+v", view.In, view.EventTime)
		}
	})
}

func TestABurstOfCurrentRecordsDoesNotWaitForAnEmptyPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var meter leadMeter
		k := newKafkaInput(t, 2, false)
		k.writeHistory(0, time.Now().UnixMilli()-backfillRecords, backfillRecords)
		c := k.start(meter.module())
		c.Deploy(rollupJob(c, 2, functions.Watermark{IdleTimeout: time.Hour}))
		if view := settlesOn(t, c); view.In != backfillRecords || !strings.Contains(view.EventTime.Reason, "will be idle") {
			t.Errorf("read %d records; %+v", view.In, view.EventTime)
		}
	})
}

func TestABackfillDoesNotWaitForeverForATrickleOfOldRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var meter leadMeter
		k := newKafkaInput(t, 2, false)
		k.writeHistory(0, 0, backfillRecords)
		c := k.start(meter.module())
		c.Deploy(rollupJob(c, 2, functions.Watermark{IdleTimeout: 2 * time.Second}))
		for range 10 {
			k.write(k.plain, 1, "stuck", 1)
			time.Sleep(time.Second)
		}
		if read, _ := meter.result(); read != backfillRecords+10 {
			t.Errorf("read %d records", read)
		}
	})
}
