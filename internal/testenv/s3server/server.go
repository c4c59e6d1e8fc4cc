// Package s3server runs a real S3 server on this machine, and a proxy in front of it that does to requests what networks
// and busy servers do, for tests of what only a real one can prove.
//
// It hides how the server comes: versitygw is built from Go modules, which tools/s3/go.mod pins apart from the
// platform's, and keeps objects as files of a folder. Its invariant: the process belongs to its Server, is signalled by its own
// id only, and is gone when Stop returns, or when this process ends. It is not part of the platform and knows no S3 client.
package s3server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

const (
	// Bucket is there from the start.
	Bucket = "weir"
	// startTimeout covers a start on a loaded machine; it takes less than a second.
	startTimeout = time.Minute
	// askAgain is how often a starting server is tried.
	askAgain = 20 * time.Millisecond
	// accessKey and secretKey are the server's only user.
	accessKey = "weir-test"
	secretKey = "weir-test-secret"
)

// Server is one server process.
type Server struct {
	dir     string
	address string
	begin   func(*exec.Cmd) error
	cmd     *exec.Cmd
	exited  <-chan struct{} // closed when the process is gone
}

// Build builds the server unless it is built, which may fetch modules.
func Build(ctx context.Context) (binary string, err error) {
	binary, err = child.Build(ctx, "tools/s3", "github.com/versity/versitygw/cmd/versitygw", "versitygw")
	if err != nil {
		return "", fmt.Errorf("make an S3 server: %w", err)
	}
	return binary, nil
}

// Start builds the server unless it is built, and starts it on a free loopback port with its objects in dir.
func Start(ctx context.Context, dir string) (*Server, error) {
	binary, err := Build(ctx)
	if err != nil {
		return nil, err
	}
	free, err := loopback.Free(1)
	if err != nil {
		return nil, err
	}
	return StartOn(ctx, (*exec.Cmd).Start, free[0], binary, dir)
}

// StartOn starts the binary from Build with begin, on the host that has the address (host:port).
func StartOn(ctx context.Context, begin func(*exec.Cmd) error, address, binary, dir string) (*Server, error) {
	s := &Server{dir: dir, address: address, begin: begin}
	if err := s.start(ctx, binary); err != nil {
		return nil, fmt.Errorf("start an S3 server in %s: %w", dir, err)
	}
	return s, nil
}

// URL is the server's endpoint.
func (s *Server) URL() string { return "http://" + s.address }

// Env are environment variables by which AWS's SDK finds credentials, and nothing else that may be on this machine.
func Env() []string {
	return []string{
		"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey, "AWS_REGION=us-east-1",
		"AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull, "AWS_EC2_METADATA_DISABLED=true",
	}
}

// Stop ends the server at once: its objects stay.
func (s *Server) Stop() error {
	if err := child.Kill(s.cmd, s.exited); err != nil {
		return fmt.Errorf("stop the S3 server: %w", err)
	}
	return nil
}

func (s *Server) start(ctx context.Context, binary string) error {
	objects, metadata := filepath.Join(s.dir, "objects"), filepath.Join(s.dir, "metadata")
	for _, dir := range []string{filepath.Join(objects, Bucket), metadata} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	log, err := os.OpenFile(filepath.Join(s.dir, "server.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close() // the process has its own
	s.cmd = exec.Command(binary, "--port", s.address, "--keep-alive", "--quiet", "posix", "--sidecar", metadata, objects)
	s.cmd.Env = append(os.Environ(), "ROOT_ACCESS_KEY="+accessKey, "ROOT_SECRET_KEY="+secretKey)
	s.cmd.Stdout, s.cmd.Stderr = log, log
	if s.exited, err = child.StartBy(s.begin, s.cmd); err != nil {
		return err
	}
	if err := s.await(ctx); err != nil {
		return errors.Join(fmt.Errorf("see %s: %w", log.Name(), err), s.Stop())
	}
	return nil
}

// await returns when the server accepts connections, with or without TLS.
func (s *Server) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	tick := time.NewTicker(askAgain)
	defer tick.Stop()
	for {
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.address); err == nil {
			return conn.Close()
		}
		select {
		case <-tick.C:
		case <-s.exited:
			return errors.New("the process ended")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
