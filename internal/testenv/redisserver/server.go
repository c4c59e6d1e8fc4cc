// Package redisserver runs a real Redis on this machine, for tests of what only a real one can prove.
//
// It hides how the server is started and spoken to: it is the first redis-server of PATH, 6.2 or later, or Valkey by that name. Its invariant: the
// process belongs to its Server, is signalled by its own id only, and is gone when Stop returns, or when this process ends; it keeps
// its data and address when it is killed and started again. It is not part of the platform and knows no client of Redis.
package redisserver

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

const (
	// startTimeout covers a start on a loaded machine, one that reads its data, and servers that agree on who is what.
	startTimeout = time.Minute
	// askAgain is how often a starting server is tried.
	askAgain = 20 * time.Millisecond
	// answerLimit is for one command.
	answerLimit = 30 * time.Second
)

// isSix says that redis-server is of release 6, in which ports of clusters and periods of Sentinels are fixed.
func isSix() bool {
	version, _ := exec.Command("redis-server", "--version").Output() // one that is missing is told when it is started
	return strings.Contains(string(version), " v=6.")
}

// Server is one redis-server.
type Server struct {
	Address string // host:port
	dir     string
	args    []string
	begin   func(*exec.Cmd) error
	cmd     *exec.Cmd
	gone    <-chan struct{}
}

// Start starts redis-server on a free loopback port with its data in dir, and waits until it answers. args are more of its options.
func Start(ctx context.Context, dir string, args ...string) (*Server, error) {
	free, err := loopback.Free(1)
	if err != nil {
		return nil, err
	}
	return startAt(ctx, free[0], dir, args...)
}

func startAt(ctx context.Context, address, dir string, args ...string) (*Server, error) {
	return StartOn(ctx, (*exec.Cmd).Start, address, dir, args...)
}

// StartOn starts the server with begin, on the host that has the address (host:port).
func StartOn(ctx context.Context, begin func(*exec.Cmd) error, address, dir string, args ...string) (*Server, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	s := &Server{Address: address, dir: dir, args: args, begin: begin}
	if err := s.Restart(ctx); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// Restart starts the server with its data, after Kill, and waits until it answers.
func (s *Server) Restart(ctx context.Context) error {
	log, err := os.OpenFile(filepath.Join(s.dir, "redis.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close() // the process has its own
	host, port, err := net.SplitHostPort(s.Address)
	if err != nil {
		return err
	}
	cmd := exec.Command("redis-server", append(slices.Clone(s.args), // first, since a file of settings has to be
		"--bind", host, "--port", port, "--dir", s.dir, "--save", "", "--appendonly", "yes", "--appendfsync", "no")...)
	cmd.Stdout, cmd.Stderr = log, log
	gone, err := child.StartBy(s.begin, cmd)
	if err != nil {
		return fmt.Errorf("start redis-server (apt install redis-server): %w", err)
	}
	s.cmd, s.gone = cmd, gone
	return s.Await(ctx, "its first answer", "PONG", "PING")
}

// Await returns when the answer to a command holds a text.
func (s *Server) Await(ctx context.Context, what, text string, command ...string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	again := time.NewTicker(askAgain)
	defer again.Stop()
	for {
		said, err := s.Command(command...)
		if err == nil && strings.Contains(said, text) {
			return nil
		}
		select {
		case <-s.gone:
			return fmt.Errorf("redis-server has ended, see its log in %s", s.dir)
		case <-ctx.Done():
			return fmt.Errorf("wait for %s, see the log in %s: %q, %w", what, s.dir, said, errors.Join(err, ctx.Err()))
		case <-again.C:
		}
	}
}

// Order runs a command that answers OK.
func (s *Server) Order(args ...string) error {
	said, err := s.Command(args...)
	if err == nil && said != "OK" {
		err = errors.New(said)
	}
	if err != nil {
		return fmt.Errorf("%.80s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// Kill ends the server at once, as a crash does (kill -9).
func (s *Server) Kill() error {
	if s.cmd == nil {
		return nil
	}
	return child.Kill(s.cmd, s.gone)
}

// Stop ends the server.
func (s *Server) Stop() error { return s.Kill() }

// Pause stops the process where it is, and Resume has it go on.
func (s *Server) Pause() error  { return s.cmd.Process.Signal(syscall.SIGSTOP) }
func (s *Server) Resume() error { return s.cmd.Process.Signal(syscall.SIGCONT) }

// Command runs a command on a connection of its own, and returns the first line or text of the answer; an error of Redis as it is,
// with its '-'.
func (s *Server) Command(args ...string) (string, error) {
	conn, err := net.DialTimeout("tcp", s.Address, answerLimit)
	if err != nil {
		return "", err
	}
	defer conn.Close() // the answer is here, or an error
	if err := conn.SetDeadline(time.Now().Add(answerLimit)); err != nil {
		return "", err
	}
	request := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	if _, err := conn.Write(request); err != nil {
		return "", err
	}
	answer := bufio.NewReader(conn)
	line, err := answer.ReadString('\n')
	if err != nil {
		return "", err
	}
	line = strings.TrimRight(line, "\r\n")
	size, bulk := strings.CutPrefix(line, "$")
	if !bulk {
		return strings.TrimLeft(line, "+:"), nil
	}
	n, err := strconv.Atoi(size)
	if err != nil || n < 0 {
		return "", err
	}
	text := make([]byte, n)
	_, err = io.ReadFull(answer, text)
	return string(text), err
}
