package master

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Redis is checked soon after a change of the job, and then at doubling intervals.
const minAuditInterval, maxAuditInterval = time.Second, 15 * time.Second

// Redis is the server of the Redis state backend. See statestore/redis.Store for its methods.
type Redis interface {
	Audit(ctx context.Context, m *checkpoint.Manifest, ended bool) (outdated, foreign int, err error)
	Describe(ctx context.Context, job string, groups int, states []functions.StateKey) error
	Described(ctx context.Context, job string, states []functions.StateKey) (bool, error)
	ForgetOwn(ctx context.Context, m *checkpoint.Manifest) (foreign int, err error)
}

// redisAuditor keeps a job's keys in Redis fit for other readers. It starts an attempt to refill lost
// data, and removes the keys after a change of backend. If the job is stopped or another writer has
// the keys, it only warns. It belongs to the master's goroutine.
type redisAuditor struct {
	visitor  routine
	basis    auditBasis
	warnings checkpoint.Warnings
	removed  bool // the job has another backend, and no keys

	ids        map[string]int
	idsVersion int
}

// auditBasis is what the visitor was started for. It is zero while the job starts, stops or changes.
type auditBasis struct {
	attempt        uint64
	version        int
	ended, stopped bool
}

func usesRedis(job functions.Job) bool { return job.State.Kind() == functions.RedisState }

// endTurn makes the visitor follow the job.
func (a *redisAuditor) endTurn(ctx context.Context, c *core, deploying bool) {
	if c.env.Redis == nil {
		return
	}
	var basis auditBasis
	r, m, ended := c.store.Record(), c.store.Manifest(), c.life.Phase() == lifecycle.Idle
	if hasRun(m) && (ended || c.life.Steady()) && !deploying && !r.Deleted && r.Unconfirmed == nil {
		basis = auditBasis{m.Attempt, r.Current, ended, ended && c.life.State() != lifecycle.Sleeping}
	}
	current := c.store.Version()
	uses := usesRedis(current.Job)
	a.removed = a.removed && !uses
	if basis == a.basis {
		return
	}
	a.basis, a.warnings = basis, nil
	a.visitor.stop()
	if basis == (auditBasis{}) || a.removed || len(m.Writers) == 0 && !slices.ContainsFunc(r.Lineage(), usesRedis) {
		return
	}
	v := &redisVisitor{auditBasis: basis, handle: c.handle, uses: uses, states: current.Dictionary.States}
	v.manifest = checkpoint.Manifest{UID: r.UID, KeyGroups: current.Job.KeyGroups, Attempt: m.Attempt, Writers: m.Writers}
	a.visitor.start(ctx, c.env, v.run)
}

func (a *redisAuditor) warn(code, format string, args ...any) {
	a.warnings = checkpoint.Warnings{{Warning: functions.Warning{Code: code, Text: fmt.Sprintf(format, args...)}}}
}

// redisMarks describes the marks that the job has written.
func (c *core) redisMarks() *registry.RedisMarks {
	marks := &registry.RedisMarks{KeyGroups: c.store.Version().Job.KeyGroups}
	if m := c.store.Manifest(); m != nil {
		marks.Attempt, marks.Writers = m.Attempt, m.Writers
	}
	return marks
}

// RedisMarks describes the marks that the job has written to Redis so far.
func (h *Handle) RedisMarks(ctx context.Context) (*registry.RedisMarks, error) {
	return ask(ctx, h, func(j *master) (*registry.RedisMarks, error) { return j.redisMarks(), nil })
}

// stateIDs returns JobView.RedisStates.
func (a *redisAuditor) stateIDs(v *registry.Version) map[string]int {
	if !usesRedis(v.Job) {
		return nil
	}
	if a.idsVersion == v.Number {
		return a.ids
	}
	a.ids, a.idsVersion = map[string]int{}, v.Number
	for _, module := range v.Job.Modules {
		for _, f := range module.Description.Functions {
			for _, s := range f.States {
				id := slices.Index(v.Dictionary.States, functions.StateKey{Function: f.Type, State: s.Name})
				if _, _, collection := s.Map(); id >= 0 && s.Windows == nil && !collection {
					a.ids[f.Type.String()+" "+s.Name] = id
				}
			}
		}
	}
	return a.ids
}

// redisVisitor does the I/O of a redisAuditor, outside the master's goroutine.
type redisVisitor struct {
	auditBasis
	handle   *Handle
	manifest checkpoint.Manifest
	uses     bool // the current version has the Redis backend
	states   []functions.StateKey
}

func (v *redisVisitor) run(visiting context.Context) {
	env, m := v.handle.env, &v.manifest
	for pause := minAuditInterval; backoff.Sleep(visiting, pause); pause = min(2*pause, maxAuditInterval) {
		outdated, foreign, err := env.Redis.Audit(visiting, m, v.ended)
		described := true
		switch {
		case err != nil || foreign > 0 || v.stopped && !v.uses:
		case v.stopped:
			described, err = env.Redis.Described(visiting, m.UID, v.states)
		case !v.uses:
			if err = env.Leader.Check(visiting); err == nil {
				foreign, err = env.Redis.ForgetOwn(visiting, m)
			}
		case outdated == 0: // a deployment can add states without a restart
			err = env.Redis.Describe(visiting, m.UID, m.KeyGroups, v.states)
		}
		v.handle.post(func(ctx context.Context, j *master) error {
			if visiting.Err() != nil {
				return nil
			}
			return v.conclude(ctx, j, outdated, foreign, described, err)
		})
	}
}

// conclude acts on a visit, in the master's goroutine.
func (v *redisVisitor) conclude(ctx context.Context, j *master, outdated, foreign int, described bool, err error) error {
	a, lost := &j.status.redis, fmt.Sprintf("%d key groups in Redis are missing or may be outdated", outdated)
	a.warnings = nil
	switch {
	case err != nil:
		a.warn("redis-outdated", "cannot keep the job's keys in Redis current: %v", err)
	case foreign > 0:
		a.warn("redis-other-writer", "another writer, such as a copy of this job, has %d key groups in Redis, and readers see its values; stop it, then unlink the keys weir:{%s*", foreign, v.manifest.UID)
	case !v.uses:
		a.removed = !v.stopped
		a.visitor.stop()
	case outdated == 0 && !described:
		a.warn("redis-outdated", "readers cannot find all states, because weir:{%s}:index is missing or incomplete; weir resume %s writes it", v.manifest.UID, j.name)
	case outdated == 0:
	case v.stopped:
		a.warn("redis-outdated", "%s; weir resume %s refills them", lost, j.name)
	case v.ended:
		return j.sleeper.wake(ctx, lost)
	case j.gate.allows(lifecycle.OpMove):
		j.events.note(eventlog.Restart, lost)
		return j.fire(ctx, lifecycle.Restart)
	}
	return nil
}
