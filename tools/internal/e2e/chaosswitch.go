package main

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// flicker has a cut come and go.
func (l *lasting) flicker(age time.Duration) error {
	if l.flap == 0 || int(age/l.flap) == l.flaps {
		return nil
	}
	l.flaps = int(age / l.flap)
	return l.turn(l.flaps%2 == 0)
}

// switchOf makes what begins and ends something that lasts, and counts it.
func (w *world) switchOf(ctx context.Context, l *lasting, leader *binary.Server, s *weathered) func(on bool) error {
	victim := w.process(l.victim, leader)
	switch l.kind {
	case stopTask, stopLeader, stopResources:
		s.stops++
		return halt(victim)
	case stopBroker:
		s.stops++
		return either(w.broker.Pause, w.broker.Resume)
	case killBroker:
		s.kills++
		return either(w.broker.Kill, func() error { return w.broker.Restart(ctx) })
	case killMember, killMajority:
		s.kills += len(l.members)
		return either(func() error { return w.etcd.Kill(l.members...) }, func() error { return w.etcd.Restart(ctx, l.members...) })
	case skewTask, skewLeader:
		s.skews++
		host := w.hostOf(victim)
		return either(func() error { return host.Clock.Set(l.ahead) }, func() error { return host.Clock.Set(0) })
	case fillTask:
		disk := w.machines.disks[slices.Index(w.cluster.TaskManagers, victim)]
		return either(disk.Fill, disk.Free)
	case fillShared:
		return either(w.machines.shared.Fill, w.machines.shared.Free)
	case slowNetwork:
		return w.machines.spoil(w.machines.all(), w.machines.all(), bothWays, network.Fault{Delay: l.delay})
	}
	s.cuts++
	host, to := w.hostOf(victim), []*network.Host{w.machines.broker}
	switch l.kind {
	case cutTask:
		to = w.machines.jobs
	case cutFromEtcd:
		to = w.machines.etcd
	case cutTasks:
		to = []*network.Host{w.hostOf(w.process(l.other, leader))}
	case cutLeader, cutResources:
		to = slices.DeleteFunc(w.machines.all(), func(h *network.Host) bool { return h == host })
	}
	l.felt = w.machines.stopping(directions([]*network.Host{host}, to, l.way))
	return w.machines.spoil([]*network.Host{host}, to, l.way, network.Fault{Cut: true})
}

func either(begin, end func() error) func(on bool) error {
	return func(on bool) error {
		if on {
			return begin()
		}
		return end()
	}
}

// halt stops a process, and lets it go on unless it was killed meanwhile.
func halt(p *binary.Server) func(on bool) error {
	pid := p.PID()
	signal := func(s syscall.Signal) error {
		if p.PID() != pid || p.Ended() {
			return nil
		}
		if err := syscall.Kill(pid, s); err != nil {
			return fmt.Errorf("stop a process, or let it go on: %w", err)
		}
		return nil
	}
	return either(func() error { return signal(syscall.SIGSTOP) }, func() error { return signal(syscall.SIGCONT) })
}

// hostOf is where a process runs.
func (w *world) hostOf(p *binary.Server) *network.Host {
	if p == w.cluster.ResourceManager {
		return w.machines.resources
	}
	if n := slices.Index(w.cluster.JobManagers, p); n >= 0 {
		return w.machines.jobs[n]
	}
	return w.machines.tasks[slices.Index(w.cluster.TaskManagers, p)]
}

// spoil gives the ways between hosts a fault, and takes it back.
func (m *machines) spoil(some, others []*network.Host, way way, f network.Fault) func(on bool) error {
	return func(on bool) error {
		for _, d := range directions(some, others, way) {
			m.turn(d, &f, on)
		}
		return nil
	}
}

func directions(some, others []*network.Host, way way) (all []network.Direction) {
	for _, a := range some {
		for _, b := range others {
			if way != toVictim {
				all = append(all, network.Direction{From: a.Address, To: b.Address})
			}
			if way != fromVictim {
				all = append(all, network.Direction{From: b.Address, To: a.Address})
			}
		}
	}
	return all
}

// turn begins or ends one fault of a direction, and leaves it the others.
func (m *machines) turn(d network.Direction, f *network.Fault, on bool) {
	m.spoiled[d] = slices.DeleteFunc(m.spoiled[d], func(other *network.Fault) bool { return other == f })
	if on {
		m.spoiled[d] = append(m.spoiled[d], f)
	}
	var all network.Fault
	for _, each := range m.spoiled[d] {
		all = network.Fault{Cut: all.Cut || each.Cut, Delay: max(all.Delay, each.Delay)}
	}
	m.network.Set(d, all)
}
