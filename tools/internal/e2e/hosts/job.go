package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The jobs plain and standby run in every event. Those named after Redis and PostgreSQL are
// deployed when an event first needs them.
const plain, standby = "plain", "standby"

// Each job has its own namespace, so that all can use one module.
const (
	jobDocument = `kind: weir.v1/job
spec: {name: $JOB, namespace: $JOB, parallelism: 3, $SETTINGS}
---
kind: weir.v1/module
spec: {file: guest.wasm, limits: {time: 10s}}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: in
  address: embedded
  startupPosition: {type: earliest}
  topics: [{topic: $ID-in, create: 3, targets: [test/count]}]
---
`
	kafkaEgress    = "kind: io.statefun.kafka.v1/egress\nspec: {id: out, address: embedded, topic: $ID-out, create: 1}\n"
	postgresEgress = "kind: weir.v1/postgres-egress\nspec: {id: out, url: \"$POSTGRES\", table: $ID}\n"
)

var jobSettings = map[string]string{standby: "standby: 1", redis: "state: {backend: redis}"}

// job is a deployed counter, with the model of its results.
type job struct {
	*cluster
	name  string
	id    string // of its topics and table
	kafka *kgo.Client
	model *model
}

// job returns a job, and deploys it on first use.
func (c *cluster) job(ctx context.Context, name string) (j *job, err error) {
	if j := c.jobs[name]; j != nil {
		return j, nil
	}
	j = &job{cluster: c, name: name, id: c.name + name, model: newModel()}
	document := jobDocument + kafkaEgress
	if name == postgres {
		document = jobDocument + strings.ReplaceAll(postgresEgress, "$POSTGRES", c.postgres.URL())
		if _, err := c.postgres.Query(ctx, "CREATE TABLE "+j.id+" (position bigserial, key text, n bigint)"); err != nil {
			return nil, err
		}
	}
	document = strings.NewReplacer("$JOB", name, "$ID", j.id, "$SETTINGS", jobSettings[name]).Replace(document)
	if err := os.WriteFile(c.path(name+".yaml"), []byte(document), 0o600); err != nil {
		return nil, err
	}
	if err := j.deploy(ctx); err != nil {
		return nil, err
	}
	j.kafka, err = kgo.NewClient(kgo.SeedBrokers(serviceAddress(kafka)), kgo.DefaultProduceTopic(j.id+"-in"),
		kgo.ConsumeTopics(j.id+"-out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(interval), kgo.MetadataMinAge(time.Second), kgo.UnknownTopicRetries(-1))
	if err == nil {
		c.jobs[name] = j
	}
	return j, err
}

func (j *job) deploy(ctx context.Context) error {
	_, err := j.shell(ctx, "weir deploy -f "+j.name+".yaml")
	return err
}

// operate runs a CLI command on the job.
func (j *job) operate(ctx context.Context, command string) error {
	_, err := j.shell(ctx, "weir "+command+" "+j.name)
	return err
}

// spread gives every TaskManager one task. It pauses and resumes an uneven job, which is faster than
// the rebalancer. That fails while the scheduler still avoids a host, or a pair of hosts.
func (j *job) spread(ctx context.Context) error {
	for resumed := false; ; resumed = true {
		var hosts []string
		err := eventually(ctx, j.limit, func() (err error) {
			hosts, err = j.placement(ctx, j.name)
			return err
		})
		if err != nil || slices.Equal(slices.Sorted(slices.Values(hosts)), taskManagers) {
			return err
		}
		if resumed {
			return fmt.Errorf("job %s stays on %v", j.name, hosts)
		}
		if err := errors.Join(j.operate(ctx, "pause"), j.operate(ctx, "resume")); err != nil {
			return err
		}
	}
}

// awaitReady waits until all tasks run and the standbys are ready, and returns the placement.
func (j *job) awaitReady(ctx context.Context) (hosts []string, err error) {
	err = eventually(ctx, startLimit, func() error {
		if hosts, err = j.placement(ctx, j.name); err != nil {
			return err
		}
		view, err := j.view(ctx, j.name)
		if s := view.Standby; err == nil && j.name == standby && (s == nil || s.Ready < s.Wanted) {
			return fmt.Errorf("the standbys are not ready: %+v", s)
		}
		return err
	})
	return hosts, err
}

// readOutput passes new committed output to the model.
func (j *job) readOutput(ctx context.Context) (err error) {
	var values []string
	if j.name == postgres {
		// Without cancellation, because the rows of an interrupted DELETE would be lost.
		values, err = j.postgres.Query(context.WithoutCancel(ctx), "WITH taken AS (DELETE FROM "+j.id+
			" RETURNING *) SELECT to_json(taken) FROM taken ORDER BY position")
		sleep(ctx, interval)
	} else {
		for _, record := range j.kafka.PollFetches(ctx).Records() { // errors show as missing output
			values = append(values, string(record.Value))
		}
	}
	for _, value := range values {
		var r result
		err = errors.Join(err, json.Unmarshal([]byte(value), &r))
		j.model.output(r)
	}
	return err
}
