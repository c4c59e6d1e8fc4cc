package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/positions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// ErrUnread means that the positions of a checkpoint cannot be read.
var ErrUnread = errors.New("cannot read the job's offsets")

// Plan is a move of one checkpoint.
type Plan struct {
	*foreign
	survey  *Survey
	table   positions.Table
	pending int // outboxes that may be unpublished
}

// Plan returns nil if the checkpoint has nothing to move. It returns an error if the choice does not
// cover everything that would reach another cluster. command takes the flags of a choice.
func (s *Survey) Plan(ctx context.Context, m *checkpoint.Manifest, command string) (*Plan, error) {
	var start positions.Choice
	if s.Choice.StartFrom != "" {
		var err error
		if start, err = positions.ParseChoice(s.Choice.StartFrom); err != nil {
			return nil, refuse("--start-from: %v", err)
		}
	}
	f, err := s.find(ctx, m, start.Time)
	if err != nil {
		return nil, err
	}
	if err := s.checkTargets(ctx); err != nil {
		return nil, err
	}
	undecided := slices.ContainsFunc(f.targets, func(id string) bool { return !s.chosen(id) })
	if undecided || len(f.positions) > 0 && s.Choice.StartFrom == "" {
		return nil, f.undecided(command)
	}
	if len(f.started) > 0 {
		return nil, refuse("ingress %s is new, so it would start at its startupPosition and ignore --start-from\n"+
			"give it the id of the ingress that it continues, or add it in another deployment", f.started[0])
	}
	if len(f.targets) == 0 {
		return nil, nil
	}
	p := &Plan{foreign: f, survey: s}
	for i := range m.Lanes {
		if p.moves(&m.Lanes[i]) != "" {
			p.pending += len(m.Lanes[i].Outboxes)
		}
	}
	if err := p.choose(ctx, start); err != nil {
		return nil, err
	}
	if loading.HoldsInput(m.Loads) && len(p.table.Repeating()) > 0 {
		return nil, refuse("job %s is replaying kept input after a restore; try again when that has ended", s.Next.Name)
	}
	return p, nil
}

func (f *foreign) undecided(command string) error {
	advice := fmt.Sprintf("to continue there with the job's state, run %s --move-to %s", command, strings.Join(f.targets, ","))
	if len(f.positions) > 0 {
		advice += " --start-from POSITION\nPOSITION is group (the consumer group's offsets there), latest, earliest, a time, or offsets such as orders/0=17,orders/1=20"
	}
	return status.Error(status.Conflict, "other-cluster", "the job would reach another Kafka cluster", "nothing was changed\n"+strings.Join(f.reasons, "\n")+"\n"+advice)
}

// checkTargets refuses the ID of a cluster that Next does not reach.
func (s *Survey) checkTargets(ctx context.Context) error {
	for chosen := range strings.SplitSeq(s.Choice.To, ",") {
		if s.Choice.To == "" || s.keyOf(ctx, func(id string) bool { return id == chosen }) != "" {
			continue
		}
		lines := []string{fmt.Sprintf("no address of the job leads to cluster %q", chosen)}
		for key, c := range kafkaClusters(s.Next) {
			if id := s.ids[key]; id != "" {
				lines = append(lines, c.Address+" is cluster "+id)
			} else {
				lines = append(lines, c.Address+" does not respond, or reports no ID")
			}
		}
		slices.Sort(lines[1:])
		return refuse("%s", strings.Join(lines, "\n"))
	}
	return nil
}

// moves returns the key of the cluster in which a lane starts without a marker, or "". A move changes
// the markers of all lanes in that cluster.
func (p *Plan) moves(lane *checkpoint.Lane) string {
	for _, key := range p.lanes {
		if p.lanes[lane.Cluster] == "" && (lane.Cluster == key || lane.MovedTo == key) {
			return key
		}
	}
	return p.lanes[lane.Cluster]
}

// choose resolves the new offsets.
func (p *Plan) choose(ctx context.Context, start positions.Choice) error {
	s := p.survey
	var old []router.Position
	var logs []router.Log
	renames, err := parseRenames(s.Choice.RenameTopics, slices.Concat(slices.Collect(maps.Values(p.positions))...))
	if err != nil {
		return err
	}
	for i := range s.Next.Ingresses {
		in := &s.Next.Ingresses[i]
		if len(p.positions[in.ID]) == 0 {
			continue
		}
		found, err := s.logsOf(ctx, in, start.Time)
		if err != nil {
			return refuse("%v", err)
		}
		if len(found) == 0 {
			return refuse("ingress %s finds no topic on %s; wait for the mirror, or put the topics' new names in module.yaml", in.ID, in.Cluster.Address)
		}
		for _, at := range p.positions[in.ID] {
			at.Topic = renames.of(at.Topic)
			if at.Topic == "" {
				continue
			}
			// If the partition appeared later, or under another name, it would be read from its start.
			if !slices.ContainsFunc(found, func(l router.Log) bool { return l.Partition == at.Partition }) {
				return refuse("ingress %s finds no partition %s/%d on %s\nwait for the mirror, or name the topic with --rename-topics OLD=NEW; OLD= leaves a topic's offsets behind",
					in.ID, at.Topic, at.ID, in.Cluster.Address)
			}
			old = append(old, at)
		}
		logs = append(logs, slices.DeleteFunc(slices.Clone(found), func(l router.Log) bool {
			return slices.ContainsFunc(p.kept, func(at router.Position) bool { return at.Partition == l.Partition })
		})...)
	}
	p.table = positions.Compare(old, logs).AcrossClusters()
	if err := p.table.Choose(start, func(*offsetplan.Row) bool { return true }); err != nil {
		return refuse("%v", err)
	}
	return nil
}

// Rows returns the old and the new position of each partition.
func (p *Plan) Rows() []offsetplan.Row { return p.table.Rows() }

// Positions returns the ingresses that move, all their positions, and those that must hold their calls.
func (p *Plan) Positions() (ingresses []string, all []router.Position, holding []string) {
	if !p.survey.Choice.AcceptRepeats && len(p.survey.Next.Services) > 0 {
		p.table.MarkRepeats()
	}
	all = append(p.table.Positions(), p.kept...)
	for i := range all {
		if old := p.positions[all[i].Ingress]; all[i].OnTimeFrom == 0 { // a partition without a predecessor must not hold back the watermark
			all[i].OnTimeFrom = slices.MinFunc(old, func(a, b router.Position) int { return cmp.Compare(a.OnTimeFrom, b.OnTimeFrom) }).OnTimeFrom
		}
	}
	if !p.survey.Choice.AcceptRepeats {
		holding = p.table.Repeating()
	}
	return slices.Sorted(maps.Keys(p.positions)), all, holding
}

// Apply rewrites the checkpoint for which the plan was made.
func (p *Plan) Apply(ctx context.Context, e *rewrite.Edit) error {
	s, m := p.survey, e.Manifest
	if p.pending > 0 && !s.Choice.OldClusterGone {
		return refuse("the job has stopped before its output was published to the old cluster; see weir jobs %s\n%s", s.Next.Name, goneAdvice)
	}
	m.Lanes = slices.Clone(m.Lanes)
	for i := range m.Lanes {
		if key := p.moves(&m.Lanes[i]); key != "" {
			m.Lanes[i].MovedTo, m.Lanes[i].ClusterID, m.Lanes[i].Cookie = key, s.ids[key], nil
		}
	}
	facts.Edit(m, facts.Edited{MovedTo: slices.Collect(maps.Values(p.lanes))})
	ingresses, all, holding := p.Positions()
	facts.HoldRepeats(m, s.Next, holding)
	return e.MovePositions(ctx, ingresses, all)
}
