package erasures

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
)

// RemainingCopy is a place that an erasure does not reach.
type RemainingCopy struct {
	Kind   string `json:"kind" enum:"checkpoints,output,savepoint,shadow,topic,ingress,egress,service,backend,storage,markers,logs,other-keys,kept-input,history"`
	Name   string `json:"name,omitempty"`
	Advice string `json:"advice" doc:"When the data leaves, or how to remove it."`
}

// Add lists a remaining copy once.
func (e *ErasedKeys) Add(kind, name, advice string) {
	if c := (RemainingCopy{kind, name, advice}); !slices.Contains(e.Remaining, c) {
		e.Remaining = append(e.Remaining, c)
	}
}

func (x *erasure) usedBackend(kind string) bool {
	return slices.ContainsFunc(x.info.Record.Lineage(), func(job functions.Job) bool { return job.State.Kind() == kind })
}

// listCopies adds the places that follow from the job's versions.
func (x *erasure) listCopies() {
	r := &x.result
	if !x.Purge {
		r.Add("checkpoints", "", "files of checkpoints, restore points and the state backend may still hold the data; --purge removes it")
	} else {
		r.Add("storage", "", "backups, old object versions, and a checkpoint topic until Kafka compacts it")
		if x.usedBackend(functions.DiskState) {
			r.Add("backend", "disk", "running TaskManagers clear their files within 1 minute, or 11 if they no longer run the key's task")
		}
		if x.usedBackend(functions.RedisState) {
			r.Add("backend", "redis", "RDB and AOF files, until Redis rewrites them")
		}
	}
	if x.keptRedis != "" {
		r.Add("backend", "redis", "the keys weir:{"+x.job.UID+"* were not removed, because "+x.keptRedis+"; purge where they are used, or unlink them")
	} else if x.info.Stopped != nil && x.info.Version.Job.State.Kind() == functions.RedisState {
		advice := "the job is not running, so readers see the keys until weir resume"
		if x.Purge {
			advice = "the job is not running, so a purge removes all of its keys from Redis until weir resume; resume first to keep the others readable"
		}
		r.Add("backend", "redis", advice)
	}
	for _, job := range x.info.Record.Lineage() {
		r.addConnectors(&job)
	}
	if x.listed != nil && len(x.info.Version.Job.Ingresses) > 0 {
		r.Add("ingress", "", "input since the backup can recreate the keys; if the job has not caught up, apply the list again after it has")
	}
	if m := x.info.Manifest; m != nil && len(m.Input.Files)+len(m.Replay.Files) > 0 {
		r.Add("kept-input", "", "requests and records that were sent to other keys may quote the data, and are not searched; "+x.inputExpiry())
	}
	if until := time.UnixMilli(x.eraser.HistoryUntil); until.After(time.Now()) {
		r.Add("history", "", "the histories of other keys may name the key or quote its data, and are not searched; their entries so far expire by "+
			until.Add(time.Second-time.Millisecond).UTC().Format(time.DateTime)+" UTC, also in restore points")
	}
	r.Add("markers", "", "markers of responses and runs name the key until they expire; then purge again")
	r.Add("logs", "", "logs, traces, events and audit entries may name the key or quote its data")
	r.Add("other-keys", "", "data that the key has sent to other keys, child runs or shared state")
}

// inputExpiry says when the input that the job has kept so far is dropped.
func (x *erasure) inputExpiry() string {
	all, policy := x.info.Record.Points, x.info.Version.Job.PointPolicy()
	if len(all) == 0 {
		return "they are dropped with the retained checkpoints"
	}
	var last time.Time
	for i := range all {
		expires, _ := points.Expiry(all, i, policy)
		if expires.IsZero() { // it stays until the schedule adds another point
			return "they are dropped after the current restore points are deleted, or are replaced and expire"
		}
		if expires.After(last) {
			last = expires
		}
	}
	return "they are dropped after the current restore points are deleted, or expire by " + last.UTC().Format(time.DateTime) + " UTC"
}

func (e *ErasedKeys) addConnectors(job *functions.Job) {
	const retention = "the broker, even an embedded one, keeps records until their retention ends"
	for i := range job.Ingresses {
		in := &job.Ingresses[i]
		if in.File != nil || in.Redis != nil || in.Settings != nil {
			e.Add("ingress", in.ID, "delete the data at its source")
			continue
		}
		for k := range in.Topics {
			e.Add("topic", cmp.Or(in.Topics[k].Topic, in.Topics[k].Pattern), retention)
		}
		if in.Invalid.DeadLetter != "" {
			e.Add("topic", in.Invalid.DeadLetter, retention)
		}
	}
	for i := range job.Modules {
		if topic := job.Modules[i].DeadLetter; topic != "" && job.UsesKafka() {
			e.Add("topic", topic, retention)
		}
	}
	for i := range job.Egresses {
		e.Add("egress", job.Egresses[i].ID, "delete the published data in its topics, tables or files")
	}
	for i := range job.Services {
		e.Add("service", job.Services[i].ID, "delete the data that it has received")
	}
}
