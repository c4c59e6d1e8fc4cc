// Package moves finds the parts of a checkpoint that belong to another Kafka cluster than the one that a
// version reaches, and moves them there if the operator chooses so. See [Survey].
package moves

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Survey compares checkpoints with the clusters that the next version of a job reaches.
//
// Positions and lanes name their cluster, and tasks refuse any other. A move only rewrites them, so it
// leaves no setting behind that could apply again: after it, nothing is left to move.
//
// A Survey asks each cluster once. So after Plan has succeeded for one checkpoint, it needs no broker
// for a later one, and chooses the offsets that the plan has shown.
type Survey struct {
	Current, Next *functions.Job
	Carry         offsets.Carry // of Next
	Choice        offsetplan.Move
	Storage       checkpoint.Storage
	// ClusterID and Logs are described in jobmanager.Config.
	ClusterID func(context.Context, functions.Cluster) (string, error)
	Logs      func(context.Context, *functions.Ingress, time.Time) ([]router.Log, error)

	ids    map[string]string       // by cluster key; empty if the cluster does not respond
	logs   map[string][]router.Log // by ingress of Next
	placed map[string]bool         // see Places
}

// foreign lists what would reach another cluster.
type foreign struct {
	positions map[string][]router.Position // by ingress
	kept      []router.Position            // the other positions of those ingresses
	lanes     map[string]string            // the keys of clusters in Next, by Lane.Cluster
	reasons   []string
	started   []string // new ingresses without offsets, on a cluster that the choice names
	targets   []string // the IDs of the clusters that are reached instead
}

func (f *foreign) add(target, format string, args ...any) {
	if reason := fmt.Sprintf(format, args...); !slices.Contains(f.reasons, reason) {
		f.reasons = append(f.reasons, reason)
	}
	if !slices.Contains(f.targets, target) {
		f.targets = append(f.targets, target)
	}
}

func refuse(format string, args ...any) error {
	return status.Error(status.Conflict, "cannot-move", "cannot move the job", fmt.Sprintf(format, args...))
}

// reached returns the ID of a cluster, or "" if it is unknown.
func (s *Survey) reached(ctx context.Context, c functions.Cluster) string {
	key := wire.ClusterKey(c)
	if _, asked := s.ids[key]; !asked {
		id, err := s.ClusterID(ctx, c)
		if err != nil { // tasks compare the IDs when the cluster responds
			id = ""
		}
		s.ids[key] = id
	}
	return s.ids[key]
}

func (s *Survey) logsOf(ctx context.Context, in *functions.Ingress, at time.Time) (_ []router.Log, err error) {
	logs, asked := s.logs[in.ID]
	if !asked {
		if logs, err = s.Logs(ctx, in, at); err != nil {
			return nil, err
		}
		s.logs[in.ID] = logs
	}
	return logs, nil
}

func (s *Survey) chosen(id string) bool {
	return id != "" && slices.Contains(strings.Split(s.Choice.To, ","), id)
}

func kafkaClusters(job *functions.Job) map[string]functions.Cluster {
	clusters := wire.Clusters(job)
	maps.DeleteFunc(clusters, func(_ string, c functions.Cluster) bool { return !c.Kafka() })
	return clusters
}

// keyOf returns the key of the first cluster of Next whose ID is wanted, or "".
func (s *Survey) keyOf(ctx context.Context, wanted func(id string) bool) string {
	clusters := kafkaClusters(s.Next)
	for _, key := range slices.Sorted(maps.Keys(clusters)) {
		if id := s.reached(ctx, clusters[key]); id != "" && wanted(id) {
			return key
		}
	}
	return ""
}

// findPositions adds the positions of an ingress that do not belong to its cluster. That includes
// topics which it no longer reads, because a mirror may have their records under other names.
func (s *Survey) findPositions(ctx context.Context, f *foreign, in *functions.Ingress, stored []router.Position, at time.Time) {
	id := s.reached(ctx, in.Cluster)
	if id == "" {
		return
	}
	unlabeledLeft := s.leavesUnlabeled(ctx, in, stored, at)
	var kept []router.Position
	for _, p := range stored {
		if p.Cluster == id || p.Cluster == "" && !unlabeledLeft {
			kept = append(kept, p)
			continue
		}
		f.positions[in.ID] = append(f.positions[in.ID], p)
		f.add(id, "ingress %s has offsets of %s, but %s is cluster %s", in.ID, name(p.Cluster), in.Cluster.Address, id)
	}
	if len(f.positions[in.ID]) > 0 {
		key := wire.ClusterKey(in.Cluster)
		f.kept, f.lanes[key], s.placed[in.ID] = append(f.kept, kept...), key, true
	}
	if old := ingressOf(s.Current, in.ID); old != nil && s.chosen(id) { // an interrupted move has renamed its topics
		s.placed[in.ID] = s.placed[in.ID] || slices.ContainsFunc(kept, func(p router.Position) bool { return !offsets.Reads(old, p.Topic) })
	}
}

// Places reports whether a move gives every partition of an ingress its offset. It is valid after Plan.
func (s *Survey) Places(ingress string) bool { return s != nil && s.placed[ingress] }

func ingressOf(job *functions.Job, id string) *functions.Ingress {
	if at := slices.IndexFunc(job.Ingresses, func(in functions.Ingress) bool { return in.ID == id }); at >= 0 {
		return &job.Ingresses[at]
	}
	return nil
}

// leavesUnlabeled decides for the positions of earlier releases, which name no cluster. If the address
// changes or a move is requested, they belong to another cluster unless it has one of their topic IDs.
func (s *Survey) leavesUnlabeled(ctx context.Context, in *functions.Ingress, stored []router.Position, at time.Time) bool {
	requested := s.chosen(s.reached(ctx, in.Cluster))
	before := ingressOf(s.Current, in.ID)
	readdressed := before == nil || before.Cluster.Address != in.Cluster.Address
	if !requested && !readdressed || !slices.ContainsFunc(stored, func(p router.Position) bool { return p.Cluster == "" }) {
		return false
	}
	if readdressed && before != nil {
		if old := s.reached(ctx, before.Cluster); old != "" {
			return old != s.reached(ctx, in.Cluster)
		}
	}
	logs, err := s.logsOf(ctx, in, at)
	if err != nil {
		return requested
	}
	return !slices.ContainsFunc(stored, func(p router.Position) bool {
		telling := p.TopicID != [16]byte{} || !requested
		return p.Cluster == "" && telling && slices.ContainsFunc(logs, func(l router.Log) bool { return l.TopicID == p.TopicID })
	})
}

func name(id string) string {
	if id == "" {
		return "another cluster"
	}
	return "cluster " + id
}

// findLane adds a lane whose markers or pending output belong to a cluster that Next does not reach.
func (s *Survey) findLane(ctx context.Context, f *foreign, lane *checkpoint.Lane) {
	next, key := kafkaClusters(s.Next), lane.MovedTo
	if _, named := next[key]; !named {
		key = lane.Cluster
	}
	if c, named := next[key]; named {
		id := s.reached(ctx, c)
		if id != "" && id != lane.ClusterID && (lane.ClusterID != "" || s.chosen(id)) {
			f.lanes[lane.Cluster] = key
			f.add(id, "the job's output belongs to %s, but %s is cluster %s", name(lane.ClusterID), c.Address, id)
		}
		return
	}
	old, named := kafkaClusters(s.Current)[cmp.Or(lane.MovedTo, lane.Cluster)]
	if !named && lane.ClusterID == "" || s.keyOf(ctx, func(id string) bool { return id == lane.ClusterID }) != "" {
		return // not Kafka, or only another address
	}
	// Any deployment publishes the output first, so an egress needs no move while its cluster responds.
	key = s.keyOf(ctx, s.chosen)
	if key == "" && len(lane.Outboxes) > 0 && named && s.reached(ctx, old) == "" {
		key = s.keyOf(ctx, func(string) bool { return lane.ClusterID != "" })
	}
	if key != "" {
		f.lanes[lane.Cluster] = key
		f.add(s.ids[key], "the job's output belongs to %s, but %s is cluster %s", name(lane.ClusterID), next[key].Address, s.ids[key])
	}
}

func (s *Survey) find(ctx context.Context, m *checkpoint.Manifest, at time.Time) (*foreign, error) {
	if s.ids == nil {
		s.ids, s.logs, s.placed = map[string]string{}, map[string][]router.Log{}, map[string]bool{}
	}
	f := &foreign{positions: map[string][]router.Position{}, lanes: map[string]string{}}
	stored, err := offsets.ReadStored(ctx, s.Storage, m)
	if err != nil {
		return nil, fmt.Errorf("%w: checkpoint %d: %w", ErrUnread, m.Number, err)
	}
	byIngress := s.Carry.Restore(s.Next, stored.Live, stored.Retired).Positions
	for i := range s.Next.Ingresses {
		switch in := &s.Next.Ingresses[i]; {
		case !in.Kafka():
		case len(byIngress[in.ID]) > 0:
			s.findPositions(ctx, f, in, byIngress[in.ID], at)
		case s.Choice.StartFrom != "" && ingressOf(s.Current, in.ID) == nil && s.chosen(s.reached(ctx, in.Cluster)):
			f.started = append(f.started, in.ID)
		}
	}
	for i := range m.Lanes {
		s.findLane(ctx, f, &m.Lanes[i])
	}
	return f, nil
}
