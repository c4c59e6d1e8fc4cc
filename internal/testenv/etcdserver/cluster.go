// Package etcdserver runs a real etcd of several members on this machine, for tests of what only a real one can prove.
//
// It hides how the server comes: etcd is built from Go modules, which tools/etcd/go.mod pins apart from the platform's. Its
// invariant: every member belongs to its Cluster, is signalled by its own id only, and is gone when Stop returns, or when this
// process ends; it keeps its data and addresses when it is killed and started again. It is not part of the platform and knows no
// client of etcd.
package etcdserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

const (
	// startTimeout covers a start on a loaded machine; it takes a second or two, in which the members elect a leader.
	startTimeout = time.Minute
	// askAgain is how often a starting member is tried.
	askAgain = 20 * time.Millisecond
)

// Cluster is the members of one etcd.
type Cluster struct {
	dir     string
	binary  string
	tls     *functions.TLS
	client  *http.Client
	members []*member
}

// Place is where a member runs. Addresses are host:port.
type Place struct {
	Listen  string // for clients
	Reached string // what clients are told: Listen, or a proxy before it
	Peer    string // that other members use
	Begin   func(*exec.Cmd) error
}

type member struct {
	Place
	name string
	cmd  *exec.Cmd
	gone <-chan struct{}
}

// Build builds etcd unless it is built, which may fetch modules.
func Build(ctx context.Context) (binary string, err error) {
	if binary, err = child.Build(ctx, "tools/etcd", "go.etcd.io/etcd/server/v3", "etcd"); err != nil {
		return "", fmt.Errorf("make etcd: %w", err)
	}
	return binary, nil
}

// Start builds etcd unless it is built, starts so many members on free loopback ports with their data in dir, and waits until they
// answer. With tls they show its certificate, and want one of its authority.
func Start(ctx context.Context, dir string, members int, tls *functions.TLS) (*Cluster, error) {
	binary, err := Build(ctx)
	if err != nil {
		return nil, err
	}
	free, err := loopback.Free(2 * members) // behind the build, in which others could take them
	if err != nil {
		return nil, err
	}
	var places []Place
	for pair := range slices.Chunk(free, 2) {
		places = append(places, Place{Listen: pair[0], Reached: pair[0], Peer: pair[1], Begin: (*exec.Cmd).Start})
	}
	return launch(ctx, binary, dir, places, tls)
}

// StartAt is Start with a member at each place, and without TLS.
func StartAt(ctx context.Context, dir string, places []Place) (*Cluster, error) {
	binary, err := Build(ctx)
	if err != nil {
		return nil, err
	}
	return launch(ctx, binary, dir, places, nil)
}

func launch(ctx context.Context, binary, dir string, places []Place, tls *functions.TLS) (*Cluster, error) {
	c := &Cluster{dir: dir, binary: binary, tls: tls, client: &http.Client{}}
	if tls != nil {
		files, err := certs.Open(tls, slog.New(slog.DiscardHandler))
		if err != nil {
			return nil, err
		}
		c.client.Transport = &http.Transport{TLSClientConfig: files.Client()}
	}
	for n, place := range places {
		c.members = append(c.members, &member{Place: place, name: fmt.Sprintf("etcd%d", n+1)})
	}
	if err := c.Restart(ctx, c.All()...); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

// Addresses are where clients reach the members, host:port.
func (c *Cluster) Addresses() []string {
	var all []string
	for _, m := range c.members {
		all = append(all, m.Reached)
	}
	return all
}

// All are the numbers of all members, from 0.
func (c *Cluster) All() []int {
	var all []int
	for n := range c.members {
		all = append(all, n)
	}
	return all
}

// Kill ends members at once, as a crash does (kill -9).
func (c *Cluster) Kill(members ...int) error {
	for _, n := range members {
		m := c.members[n]
		if m.cmd == nil {
			continue
		}
		if err := child.Kill(m.cmd, m.gone); err != nil {
			return fmt.Errorf("kill %s: %w", m.name, err)
		}
	}
	return nil
}

// Stop ends all members.
func (c *Cluster) Stop() error { return c.Kill(c.All()...) }

// Restart starts members with their data, after Kill, and waits until they answer, which takes a majority.
func (c *Cluster) Restart(ctx context.Context, members ...int) error {
	for _, n := range members {
		if err := c.start(c.members[n]); err != nil {
			return fmt.Errorf("start %s: %w", c.members[n].name, err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, n := range members {
		if err := c.await(ctx, c.members[n]); err != nil {
			return fmt.Errorf("start %s, see its log in %s: %w", c.members[n].name, c.dir, err)
		}
	}
	return nil
}

func (c *Cluster) start(m *member) error {
	log, err := os.OpenFile(filepath.Join(c.dir, m.name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close() // the process has its own
	var peers []string
	for _, other := range c.members {
		peers = append(peers, other.name+"=http://"+other.Peer)
	}
	args := []string{
		"--name", m.name, "--data-dir", filepath.Join(c.dir, m.name), "--log-level", "warn",
		"--listen-client-urls", c.url(m.Listen), "--advertise-client-urls", c.url(m.Reached),
		"--listen-peer-urls", "http://" + m.Peer, "--initial-advertise-peer-urls", "http://" + m.Peer, "--initial-cluster", strings.Join(peers, ","),
		"--unsafe-no-fsync", // a killed process loses nothing that it has written, and the disk is shared
	}
	if c.tls != nil {
		args = append(args, "--cert-file", c.tls.Cert, "--key-file", c.tls.Key, "--trusted-ca-file", c.tls.CA, "--client-cert-auth")
	}
	cmd := exec.Command(c.binary, args...)
	cmd.Stdout, cmd.Stderr = log, log
	gone, err := child.StartBy(m.Begin, cmd)
	if err != nil {
		return err
	}
	m.cmd, m.gone = cmd, gone
	return nil
}

func (c *Cluster) url(address string) string {
	if c.tls != nil {
		return "https://" + address
	}
	return "http://" + address
}

// await returns when a member answers as one of a majority.
func (c *Cluster) await(ctx context.Context, m *member) error {
	tick := time.NewTicker(askAgain)
	defer tick.Stop()
	for {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url(m.Listen)+"/health", nil)
		if err != nil {
			return err
		}
		if answer, err := c.client.Do(request); err == nil {
			_ = answer.Body.Close() // the status says it all
			if answer.StatusCode == http.StatusOK {
				return nil
			}
		}
		select {
		case <-tick.C:
		case <-m.gone:
			return errors.New("the process ended")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
