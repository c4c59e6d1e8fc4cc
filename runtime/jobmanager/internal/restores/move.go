package restores

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// planMove asks for a choice if the job has moved to another Kafka cluster since the point. The target
// version either returns to the point's cluster, or needs new offsets in the one that it reaches.
func (s *Service) planMove(ctx context.Context, h *master.Handle, p *planned) error {
	p.Move.AcceptRepeats = true // planCalls asks for that
	survey := s.SurveyClusters(p.info.Record, &p.target.Job, p.target.Offsets, p.Move)
	if p.Move.To == "" && p.Move.StartFrom+p.Move.RenameTopics != "" {
		return refuse("--start-from and --rename-topics need --move-to; nothing was changed")
	}
	if survey == nil {
		return nil
	}
	then := p.then.Manifest // only its positions count, because the job's lanes stay
	point := checkpoint.Manifest{Number: then.Number, Snapshots: then.Snapshots, Inline: then.Inline}
	move, err := survey.Plan(ctx, &point, "the command again with")
	if err != nil {
		return err
	}
	if move != nil {
		move.Describe(ctx, &point, p.view.DeploymentPlan)
		p.moved = &registry.MovedInput{}
		p.moved.Ingresses, p.moved.Positions, _ = move.Positions()
		p.crossing = p.moved.Ingresses
	}
	if err := s.planReturn(ctx, h, p); err != nil {
		return err
	}
	for _, id := range p.crossing {
		if _, counted := p.view.Reread[id]; counted {
			p.view.Reread[id] = -1
		}
	}
	if len(p.crossing) > 0 && p.view.RereadsErased && erased.Records(p.ErasedRecords) == erased.SkipRecords {
		return refuse("the offsets of one Kafka cluster do not show which records of another precede an erasure; nothing was changed\n" +
			"use --erased-records read, and erase the keys again after the job has caught up")
	}
	return nil
}

// planReturn finds the ingresses that keep the point's offsets, and so leave their current cluster.
func (s *Service) planReturn(ctx context.Context, h *master.Handle, p *planned) error {
	then, err := offsets.Positions(ctx, s.Storage, p.then.Manifest)
	if err != nil {
		return err
	}
	now, _ := s.lastPositions(ctx, h) // a damaged checkpoint must not prevent the restore
	for _, at := range slices.CompactFunc(then, func(a, b router.Position) bool { return a.Ingress == b.Ingress }) {
		current := slices.IndexFunc(now, func(n router.Position) bool { return n.Ingress == at.Ingress })
		if current < 0 || slices.Contains(p.crossing, at.Ingress) || at.Cluster == "" || now[current].Cluster == "" {
			continue
		}
		if slices.ContainsFunc(now, func(n router.Position) bool { return n.Ingress == at.Ingress && n.Cluster == at.Cluster }) {
			continue
		}
		change := fmt.Sprintf("ingress %s returns from Kafka cluster %s to %s", at.Ingress, now[current].Cluster, at.Cluster)
		if !slices.Contains(strings.Split(p.Move.To, ","), at.Cluster) {
			return status.Error(status.Conflict, "other-cluster", "the job would reach another Kafka cluster", fmt.Sprintf(
				"nothing was changed\n%s\nto return there, add --move-to %s\nto stay, restore with --keep-code", change, at.Cluster))
		}
		p.crossing = append(p.crossing, at.Ingress)
		p.view.DeploymentPlan.Warnings = append(p.view.DeploymentPlan.Warnings, change+", and does not read records that only the former has")
	}
	return nil
}

// beforeMove returns the point from before a move, if the deployment's own point already has the new
// offsets. Both have the same state. Otherwise it returns at.
func (s *Service) beforeMove(ctx context.Context, h *master.Handle, r *registry.Record, at string) string {
	number, err := strconv.ParseUint(at, 10, 64)
	if err != nil {
		return at
	}
	point, release, err := h.OpenPoint(ctx, number)
	if err != nil { // the restore reports it
		return at
	}
	defer release()
	for _, moved := range point.Manifest.Moved {
		if moved == point.Manifest.LastEpoch() && r.Point(moved-1) != nil {
			return strconv.FormatUint(moved-1, 10)
		}
	}
	return at
}
