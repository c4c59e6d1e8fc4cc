package master

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// storedBytes tells the ledger what the job stores. It works only after the manifest or the record
// has changed, so an idle job costs nothing.
type storedBytes struct {
	*core
	counted  *checkpoint.Manifest
	sequence uint64 // of the record whose sizes are known or being read
	history  int64  // see wire.Complete

	measured       uint64                   // sequence of the record whose sizes are known
	layouts        map[string]points.Layout // by Point.File
	all, essential pointFiles
	modules        []quotas.Module
	notBefore      time.Time // after a failure

	number                 uint64 // of the manifest at the last count
	total, spare, unneeded int64  // likewise; see quotas.Points and core.unneededInput
	inPoints               int64  // likewise; the files that only points need
	grown                  bool   // since master.giveWay last looked
}

// pointFiles is the storage that some restore points need.
type pointFiles struct {
	points []registry.Point
	sizes  map[string]int64 // by name
	bytes  int64
}

func (s *storedBytes) filesOf(some []registry.Point) pointFiles {
	own, result := registry.FilesPrefix(s.store.Record().UID), pointFiles{points: some, sizes: map[string]int64{}}
	for _, p := range some {
		result.bytes += p.Bytes
		for _, f := range s.layouts[p.File].Files {
			if strings.HasPrefix(f.Name, own) && result.sizes[f.Name] == 0 { // others belong to a savepoint
				result.sizes[f.Name], result.bytes = f.Length, result.bytes+f.Length
			}
		}
	}
	return result
}

func (s *storedBytes) count(ctx context.Context) {
	r, m := s.store.Record(), s.store.Manifest()
	if m == nil || s.life.Done() {
		return
	}
	if r.Sequence != s.sequence && s.alarm.reached(s.notBefore) {
		s.sequence = r.Sequence
		s.readSizes(ctx, r, m)
	}
	if m == s.counted {
		return
	}
	job := &s.store.Version().Job
	s.counted, s.unneeded = m, s.unneededInput()
	letters := deadletter.Sum(m.Letters)
	var sum quotas.Stored
	live := manifests.Live(m)
	sum[quotas.DeadLetters] = min(letters.Bytes+letters.LateBytes, live.State)
	sum[quotas.State], sum[quotas.Timers], sum[quotas.Messages] = live.State-sum[quotas.DeadLetters], live.Timers, live.Messages
	for _, f := range m.Input.Files {
		sum[quotas.KeptInput] += f.Rest // the file may hold an epoch's state too
	}
	sum[quotas.KeptInput] -= min(s.unneeded, spareInput)
	s.unneeded -= min(s.unneeded, spareInput)
	s.inPoints = s.all.onlyBeside(m)
	sum[quotas.RestorePoints] = s.inPoints
	s.history = sum[quotas.KeptInput] + sum[quotas.RestorePoints]
	total := s.history + live.Total()
	s.grown = s.grown || s.number != 0 && s.number != m.Number && total > s.total
	s.number, s.total, s.spare = m.Number, total, 0
	replaying := loading.HeldAt(m.Loads) != 0
	if rules.PointsGiveWay.In(job) && !replaying {
		s.spare = s.inPoints - s.essential.onlyBeside(m) + s.inputFor(s.all.points) - s.inputFor(s.essential.points) + s.unneeded
	}
	kept := quotas.Points{Spare: s.spare}
	for i := range s.all.points {
		kept.Numbers = append(kept.Numbers, s.all.points[i].Checkpoint)
	}
	s.env.Quotas.Store(s.handle.Name, job.Namespace, sum, kept, s.modules, replaying)
}

// inputFor returns the size of the input that the job keeps if it has only some of its points.
func (s *storedBytes) inputFor(some []registry.Point) int64 {
	m := s.store.Manifest()
	return manifests.InputThrough(m, math.MaxUint64) - s.inputUnneededBy(some)
}

// onlyBeside returns the size of the files that the points need, and m does not.
func (p pointFiles) onlyBeside(m *checkpoint.Manifest) int64 {
	bytes := p.bytes
	if bytes > 0 {
		for _, f := range m.Files() {
			bytes -= p.sizes[f.Name]
		}
	}
	return bytes
}

// readSizes finds the sizes of the restore points and modules in the background.
func (s *storedBytes) readSizes(ctx context.Context, r *registry.Record, m *checkpoint.Manifest) {
	kept, essential, sequence, digests, known := r.Points, points.Essential(r), r.Sequence, digestsOf(r, m), s.modules
	s.env.Background.Go(func() error {
		layouts, err := s.handle.PointFiles.Layouts(ctx, s.env.Storage, kept)
		modules, unread := s.moduleSizes(ctx, digests, known)
		s.handle.post(func(context.Context, *master) error {
			switch {
			case s.sequence != sequence:
			case err != nil && !unreadable(err) || unread != nil:
				s.sequence, s.notBefore = 0, time.Now().Add(retryDelay)
			default:
				s.measured, s.layouts, s.modules, s.counted = sequence, layouts, modules, nil
				s.all, s.essential = s.filesOf(kept), s.filesOf(essential)
			}
			return nil
		})
		return nil
	})
}

func (s *storedBytes) moduleSizes(ctx context.Context, digests []string, known []quotas.Module) (all []quotas.Module, _ error) {
	for _, digest := range digests {
		if i := slices.IndexFunc(known, func(m quotas.Module) bool { return m.Digest == digest }); i >= 0 {
			all = append(all, known[i])
		} else if s.env.ModuleSize != nil && digest != "" {
			bytes, err := s.env.ModuleSize(ctx, digest)
			if err != nil {
				return nil, err
			}
			all = append(all, quotas.Module{Digest: digest, Bytes: bytes})
		}
	}
	return all, nil
}

// digestsOf returns the modules of a job's current version and workflow runs. Those of earlier versions
// do not count, because users cannot delete a version.
func digestsOf(r *registry.Record, m *checkpoint.Manifest) (all []string) {
	for _, module := range r.Version(r.Current).Job.Modules {
		all = append(all, module.Digest)
	}
	for _, c := range m.Code {
		all = append(all, c.Digest)
	}
	slices.Sort(all)
	return slices.Compact(all)
}
