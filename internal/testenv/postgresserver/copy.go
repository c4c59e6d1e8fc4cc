package postgresserver

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"syscall"
)

// Shutdown ends PostgreSQL after its standbys have received everything. Restart starts it again.
func (s *Server) Shutdown() error {
	if err := s.cmd.Process.Signal(syscall.SIGINT); err != nil {
		return err
	}
	<-s.gone
	return s.Kill()
}

// Copy starts a server on a copy of the files of s, which must not be running. Like a disk snapshot,
// the copy includes the replication slots. prepare may change it before it starts.
func (s *Server) Copy(ctx context.Context, address string, prepare func(*Server) error) (*Server, error) {
	return start(ctx, address, func(c *Server, port string) error {
		if out, err := exec.CommandContext(ctx, "cp", "-Rp", s.Dir+"/.", c.Dir).CombinedOutput(); err != nil {
			return fmt.Errorf("copy %s: %w: %s", s.Dir, err, out)
		}
		c.args = slices.Clone(s.args)
		c.args[slices.Index(c.args, "-D")+1], c.args[slices.Index(c.args, "-p")+1] = c.Dir, port
		return prepare(c)
	})
}

// Pgbench returns a command that runs pgbench as the superuser.
func (s *Server) Pgbench(args ...string) *exec.Cmd {
	host, port, _ := net.SplitHostPort(s.Address)
	return s.command("pgbench", slices.Concat([]string{"-h", host, "-p", port, "-U", "postgres"}, args, []string{"postgres"})...)
}
