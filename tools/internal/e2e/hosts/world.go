package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/weir-run/weir/internal/testenv/etcdserver"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// The hosts of the services.
const storage, kafka, redis, postgres, etcd = "storage", "kafka", "redis", "postgres", "etcd"

const (
	client      = "client" // this process
	servicePort = 9000     // Kafka and etcd also use the next one
	diskBytes   = 256 << 20
)

var (
	services     = []string{storage, kafka, redis, postgres, etcd}
	jobManagers  = []string{"jm1", "jm2"}
	taskManagers = []string{"tm1", "tm2", "tm3"}
	servers      = slices.Concat(jobManagers, taskManagers)
	allHosts     = slices.Concat([]string{client}, services, servers)
)

func ip(host string) netip.Addr {
	return netip.AddrFrom4([4]byte{198, 18, 0, byte(1 + slices.Index(allHosts, host))})
}

func serviceAddress(host string) string { return fmt.Sprint(ip(host), ":", servicePort) }

// prepare does everything that may need the machine's network.
func prepare(ctx context.Context, o *options, dir string) error {
	program, err := os.ReadFile(o.weir) // the copy keeps a rebuild from changing it during the run
	if err != nil {
		return fmt.Errorf("%w; run make build", err)
	}
	cache, err := kafkaCache()
	if err != nil {
		return err
	}
	s3, err := s3server.Build(ctx)
	if err == nil && o.needsEtcd() {
		_, err = etcdserver.Build(ctx)
	}
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "weir"), program, 0o700),
		os.Symlink(s3, filepath.Join(dir, "s3server")),
		os.WriteFile(filepath.Join(dir, "token"), []byte(rand.Text()), 0o600),
		kafkabroker.Fetch(ctx, cache, kafkabroker.Version),
		guest.Build(ctx, filepath.Join(dir, "guest.wasm"), "./tools/internal/e2e/hosts/guest"))
}

func kafkaCache() (string, error) {
	cache, err := os.UserCacheDir()
	return filepath.Join(cache, "weir-kafka"), err
}

// world owns the hosts and the services, which outlive the clusters.
type world struct {
	*options
	dir      string
	network  *network.Network
	hosts    map[string]*network.Host
	disks    map[string]*network.Disk // the data directories of the TaskManagers
	postgres *postgresserver.Server   // nil in a user namespace
	closers  []func() error
}

func (w *world) path(name string) string { return filepath.Join(w.dir, name) }

// open starts the network and the services. Call close even if it fails.
func (w *world) open(ctx context.Context) (err error) {
	if w.dir, err = filepath.Abs(w.prepared); err != nil {
		return err
	}
	w.network, w.hosts, w.disks = network.New(), map[string]*network.Host{}, map[string]*network.Disk{}
	if err := w.network.Outside(ip(client)); err != nil {
		return err
	}
	for _, name := range allHosts[1:] { // the kernel removes hosts and disks with this process
		if w.hosts[name], err = w.network.Host(ip(name)); err != nil {
			return err
		}
	}
	for _, name := range taskManagers {
		if w.disks[name], err = network.NewDisk(diskBytes); err != nil {
			return err
		}
		if err := errors.Join(os.Mkdir(w.path(name), 0o700), w.hosts[name].Mount(w.disks[name], w.path(name))); err != nil {
			return err
		}
	}
	carrying, stop := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() { ended <- w.network.Run(carrying) }()
	w.closers = append(w.closers, func() error { stop(); return <-ended })
	return w.startServices(ctx)
}

func (w *world) startServices(ctx context.Context) error {
	cache, err := kafkaCache()
	if err != nil {
		return err
	}
	broker, err := kafkabroker.Start(ctx, kafkabroker.Config{
		Dir: w.path(kafka), Cache: cache, Address: ip(kafka).String(), Port: servicePort, Begin: w.hosts[kafka].Begin,
	})
	if err != nil {
		return err
	}
	w.closers = append(w.closers, broker.Kill)
	s3, err := s3server.StartOn(ctx, w.hosts[storage].Begin, serviceAddress(storage), w.path("s3server"), w.path(storage))
	if err != nil {
		return err
	}
	w.closers = append(w.closers, s3.Stop)
	state, err := redisserver.StartOn(ctx, w.hosts[redis].Begin, serviceAddress(redis), w.path(redis), "--protected-mode", "no")
	if err != nil {
		return err
	}
	w.closers = append(w.closers, state.Stop)
	if w.needsEtcd() {
		members, err := etcdserver.StartAt(ctx, w.dir, []etcdserver.Place{{
			Listen: serviceAddress(etcd), Reached: serviceAddress(etcd), Peer: fmt.Sprint(ip(etcd), ":", servicePort+1), Begin: w.hosts[etcd].Begin,
		}})
		if err != nil {
			return err
		}
		w.closers = append(w.closers, members.Stop)
	}
	// PostgreSQL refuses to run as root, and network.AsRoot denies changing to another user.
	if policy, _ := os.ReadFile("/proc/self/setgroups"); string(policy) == "deny\n" {
		return nil
	}
	if w.postgres, err = postgresserver.StartOn(ctx, w.hosts[postgres].Begin, serviceAddress(postgres), "fsync=off"); err == nil {
		w.closers = append(w.closers, w.postgres.Stop)
	}
	return err
}

// setLinks applies one fault to the packets from these hosts to the others, and one to those back.
func (w *world) setLinks(these, others []string, out, back network.Fault) {
	for _, a := range these {
		for _, b := range others {
			w.network.Set(network.Direction{From: ip(a), To: ip(b)}, out)
			w.network.Set(network.Direction{From: ip(b), To: ip(a)}, back)
		}
	}
}

func (w *world) close() (err error) {
	for _, closer := range slices.Backward(w.closers) {
		err = errors.Join(err, closer())
	}
	return err
}
