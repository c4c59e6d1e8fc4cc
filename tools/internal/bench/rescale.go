package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	// rescales is how often the job goes from two tasks to four; in between it goes back.
	rescales = 5
	// betweenRescales lets what was held up be worked off.
	betweenRescales = time.Second
	// rescaleLimit is how long a change and the pause behind it take at most: the load goes on meanwhile.
	rescaleLimit = 8 * time.Second
)

var (
	// roomForFour has one task in each TaskManager, and then two.
	roomForFour = binary.ClusterConfig{TaskManagers: 2, Slots: 2}
	// fourApart has two TaskManagers without a task, to which half of the state comes.
	fourApart = binary.ClusterConfig{TaskManagers: 4, Slots: 1}
)

// rescale gives a job with much state other parallelisms under load, in one process, across two TaskManagers, and from two to four of them.
func (b *bench) rescale(ctx context.Context) error {
	k, err := dial(b.kafka)
	if err != nil {
		return err
	}
	defer k.Close()
	j := job{name: "rescale", parallelism: 2, interval: "auto", delivery: "exactly-once", kafka: true, function: "keep"}
	s, err := b.fresh(ctx, k, j)
	if err != nil {
		return err
	}
	err = b.rescaled(ctx, s, k, j, "")
	b.end(s)
	if err != nil {
		return err
	}
	j.name = "rescale-apart"
	if err := b.rescaleApart(ctx, k, j, roomForFour, " in two TaskManagers"); err != nil {
		return err
	}
	j.name = "rescale-moves"
	return b.rescaleApart(ctx, k, j, fourApart, ", each in a TaskManager of its own,")
}

func (b *bench) rescaleApart(ctx context.Context, k *topics, j job, size binary.ClusterConfig, where string) (err error) {
	if err := errors.Join(k.recreate(ctx, j.in()), k.recreate(ctx, j.out())); err != nil {
		return err
	}
	machine.Quiet(ctx)
	c, err := b.startCluster(ctx, j.name, size)
	defer func() { err = errors.Join(err, c.Close()) }()
	if err != nil {
		return err
	}
	return b.rescaled(ctx, c.JobManagers[0], k, j, where)
}

// rescaled deploys and fills the job, changes it, and takes the silence of the output that follows.
func (b *bench) rescaled(ctx context.Context, s *binary.Server, k *topics, j job, where string) error {
	if err := b.deploy(ctx, s, j); err != nil {
		return err
	}
	pairs, err := b.fill(ctx, s, k, j, b.held, keyDigits)
	if err != nil {
		return err
	}
	var changes [][2]time.Time // from two to four: when each began, and was over
	d := demand{rate: b.rate, warm: stateWarm, measured: 2 * rescales * rescaleLimit, next: uniform(b.held)}
	found, err := newLoad(d, s, k, j.in(), j.out()).run(ctx, func(ctx context.Context, l *load) error {
		for range rescales {
			for _, tasks := range []int{4, 2} {
				began := time.Now()
				if _, err := s.Command(ctx, b.dir, "scale", j.name, "--parallelism", strconv.Itoa(tasks)); err != nil {
					return err
				}
				pause(ctx, betweenRescales)
				if tasks == 4 {
					changes = append(changes, [2]time.Time{began, time.Now()})
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	silences := make([]float64, 0, rescales)
	for _, c := range changes {
		silence := found.within(c[0], c[1])
		if silence == 0 {
			return fmt.Errorf("no silence follows the change at %v", c[0])
		}
		silences = append(silences, silence.Seconds()*1e3)
	}
	slices.Sort(silences)
	name := fmt.Sprintf("rescale: 2 to 4 tasks%s with %d keys of %d bytes at %d updates/s, ", where, b.held, userBytes, b.rate)
	target := ""
	if b.held >= stateGoalKeys {
		target = "<= 500"
	}
	b.add(name+"silence of the committed output, p50", silences[rescales/2], "ms", "")
	b.add(name+fmt.Sprintf("longest of %d", rescales), silences[rescales-1], "ms", target)
	return exact(append(pairs, found.pairs...), true)
}
