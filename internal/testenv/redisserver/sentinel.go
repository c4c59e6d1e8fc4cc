package redisserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/testenv/loopback"
)

// MasterName is what the Sentinel of Watched calls the master.
const MasterName = "main"

// Watched is a server with a replica, which a Sentinel puts in its place when it is gone. The Sentinel is in a hurry: it takes a server
// for dead after five seconds, which a loaded machine may take for an answer, and from release 7 on looks for news five times a second.
type Watched struct {
	Sentinel *Server
	Servers  []*Server
}

// StartWatched starts all three with their data below dir, and waits until the replica can take over.
func StartWatched(ctx context.Context, dir string) (w *Watched, err error) {
	free, err := loopback.Free(3)
	if err != nil {
		return nil, err
	}
	w = &Watched{}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.Stop())
		}
	}()
	host, port, err := net.SplitHostPort(free[0])
	if err != nil {
		return w, err
	}
	for i, args := range [][]string{nil, {"--replicaof", host, port}} {
		args = append(args, "--repl-diskless-sync-delay", "0") // no second replica is waited for, which takes five seconds
		s, err := startAt(ctx, free[i], filepath.Join(dir, fmt.Sprint("server-", i)), args...)
		if err != nil {
			return w, err
		}
		w.Servers = append(w.Servers, s)
	}
	if err := w.Servers[0].Await(ctx, "the replica", "state=online", "INFO", "replication"); err != nil {
		return w, err
	}
	file := filepath.Join(dir, "sentinel.conf") // which it writes to
	settings := fmt.Sprintf("sentinel monitor %[1]s %[2]s %[3]s 1\nsentinel down-after-milliseconds %[1]s 5000\nsentinel failover-timeout %[1]s 5000\n",
		MasterName, host, port)
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		return w, err
	}
	if w.Sentinel, err = startAt(ctx, free[2], filepath.Join(dir, "sentinel"), file, "--sentinel"); err != nil {
		return w, err
	}
	if !isSix() {
		if err := w.Sentinel.Order("SENTINEL", "DEBUG", "info-period", "200", "publish-period", "200", "tilt-period", "1000"); err != nil {
			return w, err
		}
	}
	return w, w.Settle(ctx)
}

// Master is the server that the Sentinel names.
func (w *Watched) Master() (*Server, error) {
	said, err := w.Sentinel.Command("INFO", "sentinel")
	if err != nil {
		return nil, err
	}
	for _, s := range w.Servers {
		if strings.Contains(said, "address="+s.Address+",") {
			return s, nil
		}
	}
	return nil, fmt.Errorf("the Sentinel names none of the servers: %s", said)
}

// Replaced waits until the Sentinel names another master than this one.
func (w *Watched) Replaced(ctx context.Context, gone *Server) error {
	for _, s := range w.Servers {
		if s != gone {
			return w.Sentinel.Await(ctx, "another master", "address="+s.Address+",", "INFO", "sentinel")
		}
	}
	return nil
}

// Settle waits until the master has its replica, with all that it holds: the one that was master before is a replica then.
func (w *Watched) Settle(ctx context.Context) error {
	if err := w.Sentinel.Await(ctx, "a master with its replica", "status=ok", "INFO", "sentinel"); err != nil {
		return err
	}
	master, err := w.Master()
	if err != nil {
		return err
	}
	return errors.Join(
		master.Await(ctx, "its replica", "state=online", "INFO", "replication"),
		w.Sentinel.Await(ctx, "the Sentinel to know the replica", "slaves=1", "INFO", "sentinel"))
}

// Stop ends all three.
func (w *Watched) Stop() error {
	var errs []error
	for _, s := range append(w.Servers, w.Sentinel) {
		if s != nil {
			errs = append(errs, s.Stop())
		}
	}
	return errors.Join(errs...)
}
