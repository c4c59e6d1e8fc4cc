package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/etcdserver"
	"github.com/weir-run/weir/tools/internal/e2e/clock"
	"github.com/weir-run/weir/tools/internal/e2e/network"
)

const (
	// Every process has these ports on a host of its own. They are not the usual ones, at which something else may listen on all of loopback.
	controlPort, dataPort = 24088, 24089
	// peerPort is where it listens for the others, be it weir, or the broker or etcd, which take the next one too. A proxy does so at frontPort.
	peerPort, frontPort = 24123, 24122
	// taskDiskBytes holds a module and its machine code, 17 MB, and messages that move to disk.
	taskDiskBytes = 64 << 20
	// sharedDiskBytes holds the checkpoints of an hour.
	sharedDiskBytes = 512 << 20
)

// wires join hosts: a network.Network, or a network.Proxy.
type wires interface {
	Host(netip.Addr) (*network.Host, error)
	Set(network.Direction, network.Fault)
	Stopped(network.Direction) int
	Run(context.Context) error
}

// machines are hosts for the broker, for the members of etcd and for each process of a cluster, with this process outside.
type machines struct {
	network   wires
	reachedAt uint16                                 // the port that processes are told of one another
	spoiled   map[network.Direction][]*network.Fault // what is being done to a direction: a storm may do two things
	leftOut   []omission
	broker    *network.Host
	resources *network.Host
	jobs      []*network.Host // by number of the JobManager
	tasks     []*network.Host // likewise
	etcd      []*network.Host // by number of the member; none where Kafka chooses
	disks     []*network.Disk // of the TaskManagers
	shared    *network.Disk   // of all processes of the cluster, for checkpoints; nil where hosts have no disks
	saved     string          // the folder that the shared disk was shown in, and is saved to
	end       func() error
}

// tryMachines says whether they can be made here, which takes more than to be root: rights that containers may lack, and a kernel that
// mounts a disk at several places (Linux 6.15). dir is for what it tries.
func tryMachines(ctx context.Context, dir string) error {
	m, err := openMachines(ctx, &options{jobManagers: 1, taskManagers: 1})
	if err != nil {
		return err
	}
	return errors.Join(m.broker.Mount(m.shared, dir), m.end())
}

// openMachines makes them, and carries what they say to one another until end is called.
func openMachines(ctx context.Context, o *options) (_ *machines, err error) {
	m := &machines{spoiled: map[network.Direction][]*network.Fault{}}
	defer func() {
		if err != nil {
			err = errors.Join(err, m.close())
		}
	}()
	lay := m.layNetwork
	if o.loopback {
		lay = m.layProxy
	}
	address, err := lay()
	if err != nil {
		return nil, err
	}
	noClocks := clock.Try()
	if noClocks != nil {
		m.leftOut = append(m.leftOut, omission{skews, noClocks.Error()})
	}
	hosts := 2 + o.jobManagers + o.taskManagers
	if o.election == byEtcd {
		hosts += etcdMembers
	}
	for range hosts {
		address = address.Next()
		host, err := m.network.Host(address)
		if err != nil {
			return nil, err
		}
		if noClocks == nil {
			host.Clock = &clock.Clock{}
		}
		switch {
		case m.broker == nil:
			m.broker = host
		case m.resources == nil:
			m.resources = host
		case len(m.jobs) < o.jobManagers:
			m.jobs = append(m.jobs, host)
		case len(m.tasks) < o.taskManagers:
			m.tasks = append(m.tasks, host)
		default:
			m.etcd = append(m.etcd, host)
		}
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx)) // what is left to do at the end needs it
	ended := make(chan error, 1)
	go func() { ended <- m.network.Run(ctx) }() // ends with end
	m.end = func() error {
		stop()
		errs := []error{<-ended}
		if m.saved != "" {
			errs = append(errs, m.shared.Save(m.saved))
		}
		return errors.Join(append(errs, m.close())...)
	}
	return m, nil
}

// layNetwork prepares for hosts in namespaces, and gives the address that theirs follow.
func (m *machines) layNetwork() (address netip.Addr, err error) {
	packets := network.New()
	m.network, m.reachedAt = packets, peerPort
	if m.shared, err = network.NewDisk(sharedDiskBytes); err != nil {
		return address, err
	}
	if address, err = freeSubnet(); err != nil {
		return address, err
	}
	if err := packets.Outside(address); err != nil {
		return address, fmt.Errorf("make a network: %w", err)
	}
	return address, nil
}

// layProxy does the same for hosts on loopback, in one of its 65,000 networks, so that two runs at once do not meet.
func (m *machines) layProxy() (netip.Addr, error) {
	m.network, m.reachedAt = network.NewProxy(peerPort, frontPort), frontPort
	m.leftOut = append(m.leftOut, omission{fills, "without namespaces a host has no disk of its own"})
	return netip.AddrFrom4([4]byte{127, byte(1 + rand.IntN(254)), byte(rand.IntN(256)), 1}), nil
}

func (m *machines) close() error {
	var errs []error
	for _, h := range m.all() {
		h.Close()
	}
	for _, d := range append(m.disks, m.shared) {
		if d != nil {
			errs = append(errs, d.Close())
		}
	}
	return errors.Join(errs...)
}

// all are the hosts of the broker, of etcd and of the cluster's processes.
func (m *machines) all() []*network.Host {
	hosts := slices.Concat(m.jobs, m.tasks, m.etcd, []*network.Host{m.resources, m.broker})
	return slices.DeleteFunc(hosts, func(h *network.Host) bool { return h == nil })
}

// reached is where the others find the process of a host.
func (m *machines) reached(h *network.Host) string { return addressAt(h, m.reachedAt) }

func addressAt(h *network.Host, port uint16) string {
	return netip.AddrPortFrom(h.Address, port).String()
}

// etcdPlaces are those of etcd's members. A proxy has one front for a host, so that they reach one another past it.
func (m *machines) etcdPlaces() (places []etcdserver.Place) {
	for _, h := range m.etcd {
		places = append(places, etcdserver.Place{Listen: addressAt(h, peerPort), Reached: m.reached(h), Peer: addressAt(h, peerPort+1), Begin: h.Begin})
	}
	return places
}

// place moves a process to its host. If hosts have disks, it mounts the shared one at checkpoints,
// and gives a TaskManager another for its data.
func (m *machines) place(member *binary.Member, checkpoints string) error {
	h := m.resources
	switch member.Role {
	case binary.JobManager:
		h = m.jobs[member.Index]
	case binary.TaskManager:
		h = m.tasks[member.Index]
		member.Up = "/healthz" // it may restart while it is cut off from the leader
	}
	member.Begin = h.Begin
	member.Listen = []string{addressAt(h, controlPort), addressAt(h, dataPort)}
	member.RPC, member.Advertised = addressAt(h, peerPort), m.reached(h)
	if err := os.MkdirAll(checkpoints, 0o700); err != nil {
		return fmt.Errorf("make a folder: %w", err)
	}
	if m.shared == nil {
		return nil
	}
	m.saved = checkpoints
	if err := h.Mount(m.shared, checkpoints); err != nil {
		return err
	}
	if member.Role != binary.TaskManager {
		return nil
	}
	disk, err := network.NewDisk(taskDiskBytes)
	if err != nil {
		return err
	}
	m.disks = append(m.disks, disk)
	if err := os.MkdirAll(member.Data, 0o700); err != nil {
		return fmt.Errorf("make a folder: %w", err)
	}
	return h.Mount(disk, member.Data)
}

// freeSubnet is the first address of a network that this machine has nothing in. 198.18.0.0/15 is kept for measurements by
// RFC 2544, and is nobody's.
func freeSubnet() (netip.Addr, error) {
	taken, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("find a free network: %w", err)
	}
	for n := range byte(255) {
		subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18, n, 0}), 24)
		used := func(a net.Addr) bool {
			p, err := netip.ParsePrefix(a.String())
			return err == nil && p.Overlaps(subnet)
		}
		if !slices.ContainsFunc(taken, used) {
			return subnet.Addr().Next(), nil
		}
	}
	return netip.Addr{}, errors.New("find a free network: this machine is in all of 198.18.0.0/16")
}
