// Package postgresserver runs PostgreSQL and PgBouncer on loopback for tests and benchmarks. It uses
// the programs in PATH, or else Debian's. Neither runs as root, so root starts them as nobody.
package postgresserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

const (
	startTimeout = time.Minute
	pollInterval = 20 * time.Millisecond
	nobody       = 65534
)

// Server is PostgreSQL or PgBouncer. The superuser postgres needs no password; other roles do.
type Server struct {
	Address string // host:port
	Dir     string // the data directory, which Stop removes

	args  []string
	begin func(*exec.Cmd) error
	cmd   *exec.Cmd
	gone  <-chan struct{}
}

// Start creates a database cluster and waits until it accepts queries. A setting is name=value,
// such as wal_level=logical.
func Start(ctx context.Context, settings ...string) (*Server, error) {
	return StartAt(ctx, "", settings...)
}

// StartAt is Start on a given port of 127.0.0.1, as host:port. An empty address selects a free one.
func StartAt(ctx context.Context, address string, settings ...string) (*Server, error) {
	return StartOn(ctx, (*exec.Cmd).Start, address, settings...)
}

// StartOn starts the server with begin, on the host that has the address. It accepts clients from
// the subnets of that host.
func StartOn(ctx context.Context, begin func(*exec.Cmd) error, address string, settings ...string) (*Server, error) {
	return start(ctx, address, func(s *Server, port string) error {
		s.begin = begin
		host, _, _ := net.SplitHostPort(s.Address)
		initdb := s.command("initdb", "-D", s.Dir, "-U", "postgres", "-E", "UTF8", "--locale=C", "--no-sync")
		dropRoot(initdb)
		if out, err := initdb.CombinedOutput(); err != nil {
			return fmt.Errorf("initdb (apt install postgresql): %w: %s", err, out)
		}
		s.args = []string{"postgres", "-D", s.Dir, "-h", host, "-p", port, "-k", ""}
		for _, setting := range settings {
			s.args = append(s.args, "-c", setting)
		}
		return s.WriteFile("pg_hba.conf", "host all,replication postgres samenet trust\nhost all all samenet scram-sha-256\n")
	})
}

// StartBouncer starts PgBouncer in transaction mode in front of s, for the user postgres.
func (s *Server) StartBouncer(ctx context.Context) (*Server, error) {
	_, target, _ := net.SplitHostPort(s.Address)
	return start(ctx, "", func(b *Server, port string) error {
		b.args = []string{"pgbouncer", "pgbouncer.ini"}
		return b.WriteFile("pgbouncer.ini", fmt.Sprintf(`[databases]
postgres = host=127.0.0.1 port=%s user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = any
pool_mode = transaction
server_round_robin = 1
server_login_retry = 0.2
`, target, port))
	})
}

func start(ctx context.Context, address string, configure func(s *Server, port string) error) (*Server, error) {
	free, err := loopback.Free(1)
	if err != nil {
		return nil, err
	}
	s := &Server{Address: cmp.Or(address, free[0]), begin: (*exec.Cmd).Start}
	if s.Dir, err = os.MkdirTemp("", "weir-postgres-"); err != nil {
		return nil, err
	}
	_, port, _ := net.SplitHostPort(s.Address)
	if err = errors.Join(chown(s.Dir), configure(s, port)); err == nil {
		err = s.Restart(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

func (s *Server) command(name string, args ...string) *exec.Cmd {
	if _, err := exec.LookPath(name); err != nil {
		for _, dir := range []string{"/usr/lib/postgresql/*/bin/", "/usr/sbin/"} {
			if found, _ := filepath.Glob(dir + name); len(found) > 0 {
				name = found[len(found)-1]
				break
			}
		}
	}
	cmd := exec.Command(name, args...)
	cmd.Dir = s.Dir
	return cmd
}

func dropRoot(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	if os.Geteuid() == 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
}

func chown(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return os.Chown(path, nobody, nobody)
}

// WriteFile writes a file in Dir that only the server can read.
func (s *Server) WriteFile(name, text string) error {
	path := filepath.Join(s.Dir, name)
	return errors.Join(os.WriteFile(path, []byte(text), 0o600), chown(path))
}

// URL returns the URL of the database postgres for its superuser.
func (s *Server) URL() string { return "postgres://postgres@" + s.Address + "/postgres" }

// PID returns the ID of the main process. Each connection to PostgreSQL is a child of it.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Restart starts the server after Kill, with the same data and address.
func (s *Server) Restart(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	log, err := os.Create(filepath.Join(s.Dir, "server.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	for {
		if s.cmd == nil {
			cmd := s.command(s.args[0], s.args[1:]...)
			cmd.Stdout, cmd.Stderr = log, log
			if s.gone, err = child.StartBy(func(c *exec.Cmd) error { dropRoot(c); return s.begin(c) }, cmd); err != nil {
				return err
			}
			s.cmd = cmd
		}
		if _, err = s.Query(ctx, "SELECT 1"); err == nil {
			return nil
		}
		select {
		case <-s.gone: // PostgreSQL does not start until the killed backends have exited
			s.cmd = nil
		case <-ctx.Done():
			text, _ := os.ReadFile(log.Name())
			return fmt.Errorf("start %s: %w: %.2000s", s.args[0], err, text)
		case <-time.After(pollInterval):
		}
	}
}

// Query runs statements as the superuser, and returns their rows with "|" between the values.
func (s *Server) Query(ctx context.Context, sql string) (rows []string, _ error) {
	conn, err := pgconn.Connect(ctx, s.URL()+"?sslmode=disable")
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	results, err := conn.Exec(ctx, sql).ReadAll()
	for _, result := range results {
		for _, row := range result.Rows {
			values := make([]string, len(row))
			for i, value := range row {
				if values[i] = string(value); value == nil {
					values[i] = "NULL"
				}
			}
			rows = append(rows, strings.Join(values, "|"))
		}
	}
	return rows, err
}

// Kill sends SIGKILL to the server and, on Linux, to its children. Elsewhere they exit by themselves.
func (s *Server) Kill() error {
	if s.cmd == nil {
		return nil
	}
	if s.cmd.Process.Signal(syscall.SIGSTOP) == nil { // so that it neither starts nor reaps children
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%[1]d/task/%[1]d/children", s.PID()))
		for field := range strings.FieldsSeq(string(children)) {
			if pid, err := strconv.Atoi(field); err == nil {
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
			}
		}
	}
	err := child.Kill(s.cmd, s.gone)
	s.cmd = nil
	return err
}

// Stop ends the server and removes its data. Unlike Kill, it frees the shared memory.
func (s *Server) Stop() error {
	if s.cmd != nil && s.args[0] == "postgres" && s.cmd.Process.Signal(syscall.SIGQUIT) == nil {
		<-s.gone
	}
	return errors.Join(s.Kill(), os.RemoveAll(s.Dir))
}
