package redisserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/internal/testenv/loopback"
)

const (
	// masters is the least number that Redis Cluster wants: two are left to agree that the third is gone.
	masters = 3
	slots   = 16384
)

// Cluster is a Redis Cluster of three servers, of which the first has a replica.
type Cluster struct {
	Servers []*Server // the replica is the last

	gone *Server // which was last replaced
}

// StartCluster starts them with their data below dir, and waits until they agree.
func StartCluster(ctx context.Context, dir string) (c *Cluster, err error) {
	free, err := loopback.Free(2 * (masters + 1))
	if err != nil {
		return nil, err
	}
	c = &Cluster{}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Stop())
		}
	}()
	for i := range masters + 1 {
		_, bus, err := net.SplitHostPort(free[masters+1+i])
		if err != nil {
			return c, err
		}
		s, err := startAt(ctx, free[i], filepath.Join(dir, fmt.Sprint("server-", i)), InCluster(bus)...)
		if err != nil {
			return c, err
		}
		c.Servers = append(c.Servers, s)
		if i < masters {
			if err := s.TakeSlots(i, masters); err != nil {
				return c, err
			}
		}
		if i == 0 {
			continue
		}
		host, port, err := net.SplitHostPort(s.Address)
		if err != nil {
			return c, err
		}
		meet := []string{"CLUSTER", "MEET", host, port}
		if !isSix() {
			meet = append(meet, bus)
		}
		if err := c.Servers[0].Order(meet...); err != nil {
			return c, err
		}
	}
	return c, c.agree(ctx)
}

// InCluster are the options of a server of a cluster that others reach at the port bus; in release 6 they do at 10000 above its own,
// which a client may have by chance: the server then says so in its log.
func InCluster(bus string) []string {
	options := []string{"--cluster-enabled", "yes", "--cluster-node-timeout", "5000"}
	if isSix() {
		return options
	}
	return append(options, "--cluster-port", bus)
}

// TakeSlots gives a server of a cluster one of so many equal parts of all slots, counted from 0.
func (s *Server) TakeSlots(part, of int) error {
	command := []string{"CLUSTER", "ADDSLOTS"}
	for slot := part * slots / of; slot < (part+1)*slots/of; slot++ {
		command = append(command, strconv.Itoa(slot))
	}
	return s.Order(command...)
}

// agree waits until every server knows the others, and the first has its replica.
func (c *Cluster) agree(ctx context.Context) error {
	for _, s := range c.Servers {
		if err := s.Await(ctx, "all servers", fmt.Sprint("cluster_known_nodes:", len(c.Servers)), "CLUSTER", "INFO"); err != nil {
			return err
		}
	}
	id, err := c.Servers[0].Command("CLUSTER", "MYID")
	if err != nil {
		return err
	}
	if err := c.Servers[masters].Order("CLUSTER", "REPLICATE", strings.TrimSpace(id)); err != nil {
		return err
	}
	if err := c.Servers[0].Await(ctx, "its replica", "state=online", "INFO", "replication"); err != nil {
		return err
	}
	return serve(ctx, c.Servers)
}

// Master is which of the first server and its replica has the slots of the two.
func (c *Cluster) Master() (*Server, error) {
	first, last := c.Servers[0], c.Servers[masters]
	said, err := last.Command("INFO", "replication")
	if strings.Contains(said, "role:master") {
		return last, err
	}
	return first, err
}

// Replaced waits until the other of the two has taken the place of one that is gone, and all that are left know it.
func (c *Cluster) Replaced(ctx context.Context, gone *Server) error {
	c.gone = gone
	left := slices.DeleteFunc(slices.Clone(c.Servers), func(s *Server) bool { return s == gone })
	next := left[0]
	if gone == c.Servers[0] {
		next = left[len(left)-1]
	}
	if err := next.Await(ctx, "the replica to take over", "role:master", "INFO", "replication"); err != nil {
		return err
	}
	return serve(ctx, left)
}

// serve waits until servers know of one for each slot.
func serve(ctx context.Context, servers []*Server) error {
	for _, s := range servers {
		if err := s.Await(ctx, "a cluster that serves", "cluster_state:ok", "CLUSTER", "INFO"); err != nil {
			return err
		}
	}
	return nil
}

// Settle waits until the server that was replaced is a replica in its turn, with all that the other holds.
func (c *Cluster) Settle(ctx context.Context) error {
	if err := c.gone.Await(ctx, "the former master to hear of it", "role:slave", "INFO", "replication"); err != nil {
		return err
	}
	master, err := c.Master()
	if err != nil {
		return err
	}
	return master.Await(ctx, "its replica", "state=online", "INFO", "replication")
}

// Stop ends all servers.
func (c *Cluster) Stop() error {
	var errs []error
	for _, s := range c.Servers {
		errs = append(errs, s.Stop())
	}
	return errors.Join(errs...)
}
