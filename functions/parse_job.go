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
	j.Name = o.field("name").doc("Up to 200 bytes. Default: the first module's file name, without `.wasm`.").text("")
	j.Namespace = o.field("namespace").
		doc("The [tenant](../security.md#sharing-a-cluster). A namespace other than `default` is part of the HTTP path.").text(defaultNamespace)
	tasks := o.field("parallelism").
		doc("The number of tasks, with one slot each. It overrides `weir scale`, and a change restarts the job. " +
			"Default: the current value, and 1 for a new job.")
	if tasks.present() {
		if j.Parallelism = tasks.integer(DefaultParallelism); j.Parallelism < 1 {
			tasks.problem("omit it to keep the job's current parallelism", "parallelism %d is below 1", j.Parallelism)
			j.Parallelism = DefaultParallelism
		}
	}
	j.Standby = o.field("standby").doc("[Standby copies](../cluster.md#standbys) of each task's state, up to 3. Default: 0.").integer(0)
	j.Autoscale = parseAutoscale(o.field("autoscale").doc("[Sets the parallelism from the load](capacity.md#autoscaler-decisions)."))
	j.After = o.field("after").doc("[Bounded jobs that must finish](sources.md#running-jobs-in-order) before this one starts.").texts()
	j.KeyGroups = o.field("keyGroups").
		doc("The maximum parallelism: a power of two up to 32,768. It changes only [through a savepoint](savepoints.md#changing-key-groups).").integer(DefaultKeyGroups)
	j.KafkaPrefix = o.field("kafkaPrefix").
		doc("The [prefix](kafka.md#prefix) for Kafka names. It is fixed when the job is created. Default: `--kafka-prefix`.").text("")
	j.Compatibility = o.field("compatibility").doc("The release whose [rules](compatibility.md#a-job-keeps-its-rules) the job runs under. "+
		"Default: those that it has, and `0.4.0` for a new job.", jobReleases...).text("")
	j.AcceptLoss = o.field("acceptLoss").
		doc("[Losses of stored data](../state.md#accepting-a-loss) to accept, as a refusal names them. A line counts only in the deployment that adds it.").texts()
	j.Delivery = Delivery(o.field("delivery").
		doc("The default [delivery mode](exactly-once.md) of egresses.", string(ExactlyOnce), string(AtLeastOnce), string(AtMostOnce)).text(string(ExactlyOnce)))
	j.Checkpoints = p.checkpoints(o.field("checkpoints").object())
	j.RestorePoints = p.restorePoints(o.field("restorePoints").object())
	j.History = p.history(o.field("history").object())
	state := o.field("state").object()
	j.State.Backend = state.field("backend").
		doc("[Where state is kept](../storage.md#state-backends). A change restarts the job and keeps its state. "+
			"Default: `memory`.", stateBackends...).text("")
	state.done()
	j.HTTP = p.httpSettings(o.field("http").object())
	j.Config = p.config(o.field("config").doc("[Settings](../deploying.md#settings-and-secrets) that functions read.").object())
	j.Secrets = p.secretConfig(o.field("secrets").
		doc("[Secret settings](server.md#secrets-in-functions), as references that the server resolves.").object())
	j.Workflows = parseWorkflows(o.field("workflows").object())
	j.Restart = p.restart(o.field("restart").object())
	j.Placement = p.placement(o.field("placement").
		doc("[Task placement](../scaling.md#task-placement) in a cluster. A single server ignores it.").object())
	o.done()
}

func (p *parsing) checkpoints(o *object) Checkpoints {
	c := Checkpoints{
		Retain: o.field("retain").doc("Checkpoints to keep, 1 to 1,000. Up to 63 more may await cleanup.").integer(defaultRetain),
		RetainFor: o.field("retainFor").
			doc("Also keeps checkpoints younger than this, up to 1,000 in total. " +
				"Scheduled [restore points](../undo.md) cover the rest of the period.").duration(0),
	}
	interval := o.field("interval").doc("[`auto`](exactly-once.md#checkpoint-interval), or 10ms to 1h. HTTP responses and state reads wait " +
		"for the next checkpoint; above 30s, HTTP calls can return 504. Default: `auto`.")
	c.Interval = convert(interval, 0, func(text string) (time.Duration, error) {
		if text == "auto" {
			return 0, nil
		}
		return parseDuration(text)
	})
	if c.Interval > answerLimit {
		p.warn(interval, "HTTP calls wait for a checkpoint for %v at most; with an interval of %v they may time out with 504", answerLimit, c.Interval)
	}
	c.LowLatency = o.field("lowLatency").
		doc("Spends more CPU to [lower the delay](exactly-once.md#a-steady-stream) of a steady stream. It is always on before `compatibility: 0.7.0`.").flag(false)
	c.AlignedTimeout = p.alignedTimeout(o)
	o.done()
	return c
}

func (p *parsing) restart(o *object) Restart {
	d := defaultRestart
	r := Restart{
		Strategy:   o.field("strategy").doc("When a failed job restarts.", restartStrategies...).text(d.Strategy),
		Delay:      o.field("delay").doc("The delay before a restart. For `exponential-delay`, it is the first delay.").duration(d.Delay),
		MaxDelay:   o.field("maxDelay").doc("For `exponential-delay`, the longest delay.").duration(d.MaxDelay),
		Multiplier: o.field("multiplier").doc("For `exponential-delay`, the factor by which the delay grows, 1 to 100.").float(d.Multiplier),
		Jitter:     o.field("jitter").doc("For `exponential-delay`, the random variation of the delay, 0 to 1.").float(d.Jitter),
		ResetAfter: o.field("resetAfter").
			doc("For `exponential-delay`, failures are forgotten after the job has run this long. Losing a " +
				"TaskManager resets the delay sooner, unless the job has run for less than 10s since it last lost one.").duration(d.ResetAfter),
		Attempts: o.field("attempts").
			doc("For `exponential-delay` and `fixed-delay`, the restarts allowed before the job fails. Default: 0 (no limit).").integer(d.Attempts),
		Failures: o.field("failures").doc("For `failure-rate`, the restarts allowed per `interval` before the job fails.").integer(d.Failures),
		Interval: o.field("interval").doc("The period in which `failures` are counted.").duration(d.Interval),
	}
	o.done()
	return r
}

// module reads the spec of weir.v1/module.
func (p *parsing) module(o *object) {
	m := Module{
		File: o.required("file", "set the path of the .wasm file, relative to module.yaml").
			doc("The `.wasm` file, relative to module.yaml, or an `oci://` [reference](../deploying.md#modules-in-a-registry).").text(""),
		Build: o.field("build").
			doc("The build command, run with `sh -c` in the directory of module.yaml. " +
				"Default: the compiler for the [source](../deploying.md#what-is-built) next to the file.").text(""),
		Digest: o.field("digest").doc("An uploaded module to use instead of reading or building `file`, as `sha256:HEX`.").text(""),
		DeadLetter: o.field("deadLetter").
			doc("The topic for messages that fail every attempt, if the job [uses Kafka](diagnostics.md#where-letters-are-kept). " +
				"Default: `JOB-dead-letters`.").text(""),
	}
	m.Registry = parseModuleRegistry(o.field("registry").doc("How the server connects to the registry of an `oci://` module."))
	limits := o.field("limits").object()
	m.Memory = limits.field("memory").doc("Per instance, 1MiB to 4GiB. The last 64 KiB of 4GiB are unusable. Default: 64MiB.").size(defaultMemory)
	m.Time = limits.field("time").doc("Per invocation, up to 1m, [counted as fuel](sandbox.md#how-fuel-is-counted).").duration(defaultTime)
	limits.done()
	m.Retry = p.retry(o.field("retry").object(), defaultRetry)
	overrides := o.field("overrides").doc("The fields of `retry` for single function types, as in `{ads/budget: {attempts: 10}}`.").object()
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
		Attempts:   o.field("attempts").doc("The total number of attempts, 1 to 100.").integer(d.Attempts),
		Backoff:    o.field("backoff").doc("The first delay. It doubles after each retry, and never exceeds `maxBackoff`.").duration(d.Backoff),
		MaxBackoff: o.field("maxBackoff").doc("The longest delay.").duration(d.MaxBackoff),
	}
	o.done()
	return r
}
