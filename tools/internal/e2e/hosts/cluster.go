package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/s3server"
)

const (
	manual = "docs/cluster.md"
	// startLimit allows for compiling the guest on every host of a loaded machine.
	startLimit = 3 * time.Minute
	// exitReplaced is the exit code of a leader that needs a supervisor to become a standby.
	exitReplaced = 5
)

var setupBlock = regexp.MustCompile("(?s)\n## Setup\n.*?```text\n(.*?)```")

// setup holds the shell commands in the manual's section "Setup".
type setup struct {
	jobManager, taskManager string
	operator                []string
}

func parseSetup(page string) (s setup, _ error) {
	block := setupBlock.FindStringSubmatch(page)
	if block == nil {
		return s, errors.New(manual + " has no text block under Setup")
	}
	for line := range strings.Lines(strings.ReplaceAll(block[1], "\\\n", "")) {
		line = strings.Join(strings.Fields(line), " ")
		switch {
		case strings.HasPrefix(line, "weir jobmanager "):
			s.jobManager = line
		case strings.HasPrefix(line, "weir taskmanager "):
			s.taskManager = line
		case line != "" && line[0] != '#':
			s.operator = append(s.operator, line)
		}
	}
	if s.jobManager == "" || s.taskManager == "" {
		return s, errors.New(manual + " does not start both roles under Setup")
	}
	return s, nil
}

// node is the Weir process of a host.
type node struct {
	cmd      *exec.Cmd
	gone     <-chan struct{}
	stopping atomic.Bool // set from a planned stop until the next process is ready
}

// cluster is two JobManagers and three TaskManagers, with their own storage prefix and topics.
type cluster struct {
	*world
	name, election string
	setup          setup
	nodes          map[string]*node
	jobs           map[string]*job
	admin, invoker string // tokens
}

// start runs the manual's commands. Call close even if it fails.
func (c *cluster) start(ctx context.Context) error {
	page, err := os.ReadFile(manual)
	if err != nil {
		return err
	}
	if c.setup, err = parseSetup(string(page)); err != nil {
		return err
	}
	c.nodes, c.jobs, c.admin = map[string]*node{}, map[string]*job{}, rand.Text()+rand.Text()
	if err := os.WriteFile(c.path("admin-token"), []byte(c.admin), 0o600); err != nil {
		return err
	}
	for _, host := range servers {
		c.nodes[host] = &node{}
		if err := c.launch(host); err != nil {
			return err
		}
	}
	if err := eventually(ctx, c.limit, func() error { return errors.Join(c.supervise(), c.checkHosts(ctx)) }); err != nil {
		return err
	}
	for _, line := range c.setup.operator {
		if _, err := c.shell(ctx, c.substitute(line, client)); err != nil {
			return err
		}
	}
	c.invoker, err = c.shell(ctx, "weir token create load --role invoker --namespace '*'")
	return err
}

// reusable spreads the jobs again after an event, and reports whether that succeeded.
func (c *cluster) reusable(ctx context.Context) bool {
	for _, j := range c.jobs {
		if err := j.spread(ctx); err != nil {
			log.Print("starting a new cluster: ", err)
			return false
		}
	}
	return true
}

// substitute replaces the addresses, paths and names in a command of the manual.
func (c *cluster) substitute(line, host string) string {
	election := kafka
	if c.election == etcd {
		election = "etcd://" + serviceAddress(etcd)
	}
	own := ip(host).String()
	return strings.NewReplacer(
		"--rpc host-1", "--rpc "+own, "host-1", ip("jm1").String(), "host-2", ip("jm2").String(), "host-3", own, "tm3", host,
		"/var/lib/weir", host, "/etc/weir/", "", "/mnt/weir", "s3://"+s3server.Bucket+"/"+c.name,
		"broker:9092", serviceAddress(kafka), "--high-availability kafka", "--high-availability "+election,
	).Replace(line)
}

// command returns a shell command that inherits nothing but PATH.
func (c *cluster) command(ctx context.Context, line string, env ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-c", "exec "+line)
	cmd.Dir, cmd.Env = c.dir, append(env, "PATH="+c.dir+":"+os.Getenv("PATH"), "HOME="+c.dir)
	return cmd
}

// shell runs a command as the operator, who has logged in.
func (c *cluster) shell(ctx context.Context, line string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	var stderr strings.Builder
	cmd := c.command(ctx, line)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", line, err, strings.Join(strings.Fields(stderr.String()), " "))
	}
	return strings.TrimSpace(string(out)), err
}

func (c *cluster) logPath(host string) string { return c.path(c.name + "-" + host + ".log") }

func (c *cluster) openLog(host string) (*os.File, error) {
	return os.OpenFile(c.logPath(host), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
}

// mark writes a line to the logs of all servers.
func (c *cluster) mark(text string) {
	for _, host := range servers {
		if file, err := c.openLog(host); err == nil { // launch reports a log that cannot be opened
			fmt.Fprintf(file, "=== %s %s\n", time.Now().Format("15:04:05.000"), text)
			file.Close()
		}
	}
}

func (c *cluster) launch(host string) error {
	output, err := c.openLog(host)
	if err != nil {
		return err
	}
	defer output.Close() // the process has its own descriptor
	line := c.setup.taskManager
	if slices.Contains(jobManagers, host) {
		line = c.setup.jobManager
	}
	cmd := c.command(context.Background(), c.substitute(line, host), append(s3server.Env(), "WEIR_CLUSTER="+c.name, "WEIR_RESTART_STAGGER=0s",
		"WEIR_S3_ENDPOINT=http://"+serviceAddress(storage), "WEIR_S3_PATH_STYLE=true", "WEIR_REDIS="+serviceAddress(redis))...)
	cmd.Stdout, cmd.Stderr = output, output
	gone, err := child.StartBy(c.hosts[host].Begin, cmd)
	if err != nil {
		return fmt.Errorf("start %s: %w", host, err)
	}
	c.nodes[host].cmd, c.nodes[host].gone = cmd, gone
	return nil
}

// stop signals a server and waits until it has exited.
func (c *cluster) stop(host string, signal syscall.Signal) error {
	n := c.nodes[host]
	n.stopping.Store(true)
	if err := n.cmd.Process.Signal(signal); err != nil {
		return fmt.Errorf("stop %s: %w", host, err)
	}
	select {
	case <-n.gone:
		return nil
	case <-time.After(c.limit):
		return fmt.Errorf("%s did not exit within %v", host, c.limit)
	}
}

// restart starts a server after stop, and waits as the manual's rolling upgrade does.
func (c *cluster) restart(ctx context.Context, host string) error {
	if err := c.launch(host); err != nil {
		return err
	}
	defer c.nodes[host].stopping.Store(false)
	return eventually(ctx, c.limit, func() error { return c.checkReady(ctx, host) })
}

// supervise restarts the servers that exited by themselves, and reports those that should not have.
func (c *cluster) supervise() (err error) {
	for host, n := range c.nodes {
		select {
		case <-n.gone:
		default:
			continue
		}
		if n.stopping.Load() {
			continue
		}
		if state := n.cmd.ProcessState; state.ExitCode() != exitReplaced || !slices.Contains(jobManagers, host) {
			err = errors.Join(err, fmt.Errorf("%s ended with %v", host, state))
		}
		err = errors.Join(err, c.launch(host))
	}
	return err
}

// close kills the servers. It accepts a nil or closed cluster.
func (c *cluster) close() (err error) {
	if c == nil {
		return nil
	}
	for _, j := range c.jobs {
		j.kafka.Close()
	}
	clear(c.jobs)
	for _, n := range c.nodes {
		if n.cmd != nil {
			err = errors.Join(err, child.Kill(n.cmd, n.gone))
		}
	}
	return err
}
