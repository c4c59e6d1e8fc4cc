//go:build upgrade

package maintenance

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

const waitLimit = 90 * time.Second

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// process is a server that runs the binary behind a symbolic link.
type process struct {
	*binary.Server
	link string
}

// cluster has a Kafka broker, two JobManagers, TaskManagers with two slots each, and authentication.
type cluster struct {
	*testing.T
	root    string // has "config", "storage" and the data directories
	project string // where commands run
	cli     string
	admin   string // token
	broker  string

	jobManagers, taskManagers []process
}

func startCluster(t *testing.T, weir string, taskManagers int) *cluster {
	broker := must(kafkabroker.Start(t.Context(), kafkabroker.Config{
		Dir: t.TempDir(), Port: must(loopback.Pair()), Cache: filepath.Join(must(os.UserCacheDir()), "weir-kafka"),
	}))
	t.Cleanup(func() { broker.Kill() })
	c := &cluster{T: t, root: t.TempDir(), project: t.TempDir(), cli: weir, admin: rand.Text() + rand.Text(), broker: broker.Address()}
	c.write(c.root+"/config/admin-token", c.admin)
	c.check(os.Mkdir(c.root+"/config/secrets", 0o700))
	free := must(loopback.Free(2 + 2*(2+taskManagers)))
	rpc, listen := free[:2], slices.Collect(slices.Chunk(free[2:], 2))
	for n, address := range rpc {
		c.jobManagers = append(c.jobManagers, c.start(fmt.Sprint("jm", n), listen[n], "/healthz",
			"jobmanager", "--rpc", address, "--high-availability", "kafka", "--admin-token-file", c.root+"/config/admin-token"))
	}
	for n := range taskManagers {
		name := fmt.Sprint("tm", n)
		c.taskManagers = append(c.taskManagers, c.start(name, listen[2+n], "/readyz",
			"taskmanager", "--name", name, "--jobmanager", strings.Join(rpc, ","), "--slots", "2", "--authenticate"))
	}
	return c
}

func (c *cluster) start(name string, listen []string, up string, args ...string) process {
	link := filepath.Join(c.TempDir(), name)
	c.check(os.Symlink(c.cli, link))
	log := must(os.Create(link + ".log"))
	c.Cleanup(func() {
		if log.Close(); c.Failed() {
			c.Logf("log of %s:\n%s", name, must(os.ReadFile(log.Name())))
		}
	})
	server, err := binary.Start(c.Context(), binary.Config{
		Path: link, Data: filepath.Join(c.root, name), Kafka: c.broker, Listen: listen, Up: up, Log: log,
		Env:  []string{"WEIR_JOIN_TOKEN=the-join-token-of-this-test"},
		Verb: append(args, "--checkpoint-storage", c.root+"/storage", "--secrets-dir", c.root+"/config/secrets"),
	})
	c.check(err)
	c.Cleanup(func() { server.Kill() })
	return process{server, link}
}

func (c *cluster) check(err error) {
	if c.Helper(); err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) write(path, text string) {
	c.check(os.MkdirAll(filepath.Dir(path), 0o700))
	c.check(os.WriteFile(path, []byte(text), 0o600))
}

// await polls until condition returns nil.
func (c *cluster) await(condition func() error) {
	c.Helper()
	deadline, tick := time.After(waitLimit), time.Tick(50*time.Millisecond)
	for err := condition(); err != nil; err = condition() {
		select {
		case <-deadline:
			c.Fatal(err)
		case <-tick:
		}
	}
}

// roles waits until a JobManager leads.
func (c *cluster) roles() (standby, leader process) {
	standby, leader = c.jobManagers[0], c.jobManagers[1]
	c.await(func() error {
		standby, leader = leader, standby
		return leader.Get(c.Context(), "/readyz", nil)
	})
	return standby, leader
}

// try runs a CLI command with a token, and returns its output.
func (c *cluster) try(token, command string) (string, error) {
	_, leader := c.roles()
	cmd := exec.CommandContext(c.Context(), c.cli, strings.Fields(command)...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr, cmd.Env = c.project, &stderr, append(os.Environ(), "WEIR_SERVER="+leader.URL, "WEIR_TOKEN="+token)
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("weir %s: %w\n%s%s", command, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

func (c *cluster) weir(token, command string) string {
	c.Helper()
	out, err := c.try(token, command)
	c.check(err)
	return out
}

func (c *cluster) wantRefusal(token, command, reason string) {
	c.Helper()
	if out, err := c.try(token, command); err == nil || !strings.Contains(err.Error(), reason) {
		c.Errorf("weir %s: got %q, %v; want the error %q", command, out, err, reason)
	}
}

// post calls a function of the namespace "ads", and returns the status and body. The path and body
// are the idempotency key.
func (c *cluster) post(p process, token, path, body string, async bool) (int, string) {
	request := must(http.NewRequestWithContext(c.Context(), http.MethodPost, p.DataPlane+"/n/ads/in/ads/"+path, strings.NewReader(body)))
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Idempotency-Key", path+body)
	if async {
		request.Header.Set("Prefer", "respond-async")
	}
	response, err := http.DefaultClient.Do(request)
	c.check(err)
	defer response.Body.Close()
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}
