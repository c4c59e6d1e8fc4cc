package functions

import (
	"time"
)

// DefaultParallelism is that of a new job that does not say.
const DefaultParallelism = 1

// The documented defaults of a job.
const (
	defaultNamespace = "default"
	defaultRetain    = 3

	defaultMemory = 64 << 20
	defaultTime   = 50 * time.Millisecond

	// answerLimit is how long an HTTP call waits for its commit (router/httpio).
	answerLimit = 30 * time.Second

	exponentialDelay = "exponential-delay"
	fixedDelay       = "fixed-delay"
	failureRate      = "failure-rate"
	noRestart        = "none"
)

var restartStrategies = []string{exponentialDelay, fixedDelay, failureRate, noRestart}

var defaultRestart = Restart{
	Strategy: exponentialDelay, Delay: 100 * time.Millisecond, MaxDelay: time.Minute, Multiplier: 1.5, Jitter: 0.1,
	ResetAfter: time.Hour, Failures: 1, Interval: time.Minute,
}

var defaultRetry = Retry{Attempts: 3, Backoff: 100 * time.Millisecond, MaxBackoff: 10 * time.Second}

// parseJobSpec reads the spec of weir.v1/job; without one, all of it is defaults.
func (p *parsing) parseJobSpec(o *object) {
	j := p.job
	j.Name = o.field("name").text("")
	j.Namespace = o.field("namespace").text(defaultNamespace)
	if tasks := o.field("parallelism"); tasks.present() {
		if j.Parallelism = tasks.integer(DefaultParallelism); j.Parallelism < 1 {
			tasks.problem("omit it to keep the job's current parallelism", "parallelism %d is below 1", j.Parallelism)
			j.Parallelism = DefaultParallelism
		}
	}
	j.Standby = o.field("standby").doc("Copies of each task's state that other TaskManagers keep current, for a fast failover.").integer(0)
	j.Autoscale, j.After = parseAutoscale(o.field("autoscale")), o.field("after").texts()
	j.KeyGroups = o.field("keyGroups").integer(DefaultKeyGroups)
	j.KafkaPrefix = o.field("kafkaPrefix").text("")
	j.Compatibility = o.field("compatibility").doc("The release whose [rules](../upgrading.md#a-job-keeps-its-rules) the job runs under. "+
		"Default: those that it has, and the newest for a new job.", jobReleases...).text("")
	j.Delivery = Delivery(o.field("delivery").
		doc("The default for egresses.", string(ExactlyOnce), string(AtLeastOnce), string(AtMostOnce)).text(string(ExactlyOnce)))
	j.Checkpoints = p.checkpoints(o.field("checkpoints").object())
	j.RestorePoints = p.restorePoints(o.field("restorePoints").object())
	state := o.field("state").object()
	j.State.Backend = state.field("backend").doc("Where state is kept. Default: `memory`.", stateBackends...).text("")
	state.done()
	j.HTTP = p.httpSettings(o.field("http").object())
	j.Config = p.config(o.field("config").object())
	j.Secrets = p.secretConfig(o.field("secrets").object())
	j.Workflows = parseWorkflows(o.field("workflows").object())
	j.Restart = p.restart(o.field("restart").object())
	j.Placement = p.placement(o.field("placement").object())
	o.done()
}

func (p *parsing) checkpoints(o *object) Checkpoints {
	c := Checkpoints{Retain: o.field("retain").integer(defaultRetain), RetainFor: o.field("retainFor").duration(0)}
	interval := o.field("interval")
	c.Interval = convert(interval, 0, func(text string) (time.Duration, error) {
		if text == "auto" {
			return 0, nil
		}
		return parseDuration(text)
	})
	if c.Interval > answerLimit {
		p.warn(interval, "HTTP calls wait for a checkpoint for %v at most; with an interval of %v they may time out with 504", answerLimit, c.Interval)
	}
	c.AlignedTimeout = p.alignedTimeout(o)
	o.done()
	return c
}

func (p *parsing) restart(o *object) Restart {
	d := defaultRestart
	r := Restart{
		Strategy:   o.field("strategy").doc("When a failed job restarts.", restartStrategies...).text(d.Strategy),
		Delay:      o.field("delay").duration(d.Delay),
		MaxDelay:   o.field("maxDelay").duration(d.MaxDelay),
		Multiplier: o.field("multiplier").float(d.Multiplier),
		Jitter:     o.field("jitter").float(d.Jitter),
		ResetAfter: o.field("resetAfter").duration(d.ResetAfter),
		Attempts:   o.field("attempts").integer(d.Attempts),
		Failures:   o.field("failures").integer(d.Failures),
		Interval:   o.field("interval").duration(d.Interval),
	}
	o.done()
	return r
}

// module reads the spec of weir.v1/module.
func (p *parsing) module(o *object) {
	m := Module{
		File:       o.required("file", "set the path of the .wasm file, relative to module.yaml").text(""),
		Build:      o.field("build").text(""),
		Digest:     o.field("digest").doc("An uploaded module to use instead of reading or building `file`, as sha256:HEX.").text(""),
		DeadLetter: o.field("deadLetter").text(""),
	}
	limits := o.field("limits").object()
	m.Memory = limits.field("memory").size(defaultMemory)
	m.Time = limits.field("time").duration(defaultTime)
	limits.done()
	m.Retry = p.retry(o.field("retry").object(), defaultRetry)
	overrides := o.field("overrides").object()
	for _, name := range overrides.order {
		if m.Overrides == nil {
			m.Overrides = make(map[string]Retry)
		}
		m.Overrides[name] = p.retry(overrides.entry(name).object(), m.Retry)
	}
	o.done()
	p.job.Modules = append(p.job.Modules, m)
}

func (p *parsing) retry(o *object, d Retry) Retry {
	r := Retry{
		Attempts:   o.field("attempts").integer(d.Attempts),
		Backoff:    o.field("backoff").duration(d.Backoff),
		MaxBackoff: o.field("maxBackoff").duration(d.MaxBackoff),
	}
	o.done()
	return r
}
