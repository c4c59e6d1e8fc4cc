package registry

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Reasons for a restore point.
const (
	BeforeDeployment = "deployment"
	BeforeRestore    = "restore"
	BeforeEdit       = "edit"   // an import, or a restore of keys
	Result           = "result" // of a restore or an edit
	Scheduled        = "schedule"
	Requested        = "request"
)

// Point is a restore point: a checkpoint that is kept after it has left the manifest log. The record
// lists the points, so that a replaced leader cannot expire one that its successor restores.
type Point struct {
	Checkpoint uint64    `json:"checkpoint"`
	Time       time.Time `json:"time"` // of the checkpoint
	KeptAt     time.Time `json:"keptAt"`
	Expires    time.Time `json:"expires"`        // never moves to an earlier time
	Held       bool      `json:"held,omitempty"` // requested or restored from, so never thinned out
	Reason     string    `json:"reason"`
	Version    int       `json:"version"`           // that wrote the state
	Modules    []string  `json:"modules"`           // digests
	File       string    `json:"file"`              // with the manifest and the version
	Bytes      int64     `json:"bytes,omitempty"`   // of File
	Progress   string    `json:"progress"`          // equal for two points of an unchanged job
	Borrows    bool      `json:"borrows,omitempty"` // it needs files of the job's origin savepoint
}

// Restore is the decision to return to a restore point. It is saved together with the point's
// version, and carried out before any attempt of that version.
type Restore struct {
	ID         uint64 `json:"id"` // becomes Manifest.Restored
	Checkpoint uint64 `json:"checkpoint"`
	// Replaces is the version that was current, with the names of that time. It is nil if the restore
	// only reverts one that failed.
	Replaces *Version `json:"replaces,omitempty"`

	ErasedRecords erased.Records   `json:"erasedRecords,omitempty"`
	Input         *inputlog.Choice `json:"input,omitempty"` // nil if it replays no kept input
	Moved         *MovedInput      `json:"moved,omitempty"`
}

// MovedInput replaces the positions of a restore point that belong to another Kafka cluster.
type MovedInput struct {
	Ingresses []string          `json:"ingresses"`
	Positions []router.Position `json:"positions"`
}

// Return says that the job went back from one checkpoint to another. A rollback with state skips the
// deployments between them.
type Return struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to"`

	Skips []inputlog.Skip `json:"skips,omitempty"` // the input that its replay has left out
}

// Rewrite is a restore or an edit, after which no time selects an earlier checkpoint. It is saved
// before its manifest, so a crash cannot lose it.
type Rewrite struct {
	Checkpoint uint64    `json:"checkpoint"` // with the result
	Time       time.Time `json:"time"`       // of that manifest; another time means that it was not committed
	Version    int       `json:"version"`
	Pending    bool      `json:"pending,omitempty"` // the result has yet to become a point
}

// Unkept is a checkpoint that has yet to become a restore point.
type Unkept struct {
	Checkpoint uint64
	Version    int
	Reason     string
	Time       time.Time // of the Rewrite, for a Result
}

// NextUnkept returns the oldest checkpoint up to m that awaits its point, or nil. Sweeps spare it.
func (r *Record) NextUnkept(m *checkpoint.Manifest) (next *Unkept) {
	if m == nil {
		return nil
	}
	for _, p := range slices.Backward(m.Replaced) {
		if p.Checkpoint > r.PointsThrough {
			next = &Unkept{Checkpoint: p.Checkpoint, Version: p.Version, Reason: BeforeDeployment}
		}
	}
	for _, w := range r.Rewrites {
		if w.Pending && w.Checkpoint <= m.Number && (next == nil || w.Checkpoint < next.Checkpoint) {
			next = &Unkept{w.Checkpoint, w.Version, Result, w.Time}
		}
	}
	return next
}

// MarkKept ends the wait for a point. It forgets a rewrite that was not committed.
func (r *Record) MarkKept(u Unkept, committed bool) {
	at := slices.IndexFunc(r.Rewrites, func(w Rewrite) bool { return w.Pending && w.Checkpoint == u.Checkpoint && w.Time.Equal(u.Time) })
	r.Rewrites = slices.Clone(r.Rewrites)
	switch {
	case u.Reason == BeforeDeployment:
		r.PointsThrough = u.Checkpoint
	case at < 0:
	case committed:
		r.Rewrites[at].Pending = false
	default:
		r.Rewrites = slices.Delete(r.Rewrites, at, at+1)
	}
}

// AddRewrite appends a rewrite. Of those before the oldest checkpoint that can still become a point,
// it keeps only the first after each point.
func (r *Record) AddRewrite(next Rewrite) {
	var kept []Rewrite
	var previous uint64
	for _, w := range r.Rewrites {
		ends := func(p Point) bool { return previous <= p.Checkpoint && p.Checkpoint < w.Checkpoint }
		if w.Pending || w.Checkpoint+functions.MaxRetain > next.Checkpoint || slices.ContainsFunc(r.Points, ends) {
			kept = append(kept, w)
		}
		if !w.Pending {
			previous = w.Checkpoint
		}
	}
	r.Rewrites = append(kept, next)
}

// Point returns the restore point of a checkpoint, or nil.
func (r *Record) Point(checkpoint uint64) *Point {
	if at := slices.IndexFunc(r.Points, func(p Point) bool { return p.Checkpoint == checkpoint }); at >= 0 {
		return &r.Points[at]
	}
	return nil
}

// AwaitsRestore reports whether the record has a restore that the manifest precedes.
func (r *Record) AwaitsRestore(m *checkpoint.Manifest) bool {
	return r.Restoring != nil && r.Restoring.ID != m.Restored
}
