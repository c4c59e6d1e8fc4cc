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

// cluster has a Kafka broker, two JobManagers, TaskManagers with two slots each, and authentication.
type cluster struct {
	*testing.T
	root    string // has "config", "storage" and the data directories
	project string // where commands run
	cli     string
	admin   string // token
	broker  string

	jobManagers, taskManagers []*binary.Server
}

func startCluster(t *testing.T, weir string, taskManagers int) *cluster {
	broker := must(kafkabroker.Start(t.Context(), kafkabroker.Config{
		Dir: t.TempDir(), Port: must(loopback.Pair()), Cache: filepath.Join(must(os.UserCacheDir()), "weir-kafka"),
	}))
	t.Cleanup(func() { broker.Kill() })
	c := &cluster{T: t, root: t.TempDir(), project: t.TempDir(), cli: weir, admin: rand.Text() + rand.Text(), broker: broker.Address()}
	c.write(c.root+"/config/admin-token", c.admin)
	c.check(os.Mkdir(c.root+"/config/secrets", 0o700))
	started, err := binary.StartCluster(t.Context(), binary.ClusterConfig{
		Path: weir, Dir: c.root, Kafka: c.broker, Env: []string{"WEIR_CHECKPOINT_STORAGE=" + c.root + "/storage"},
		JobManagers: 2, Election: "kafka", TaskManagers: taskManagers, Slots: 2, Customize: c.customize,
	})
	c.check(err)
	t.Cleanup(func() { started.Close() })
	c.jobManagers, c.taskManagers = started.JobManagers, started.TaskManagers
	return c
}

// customize turns on authentication, and keeps the log outside root, which a restore deletes.
func (c *cluster) customize(m *binary.Member) error {
	log := must(os.Create(filepath.Join(c.TempDir(), "log")))
	c.Cleanup(func() {
		log.Close()
		if c.Failed() {
			c.Logf("log of %s:\n%s", m.Role.Name(m.Index), must(os.ReadFile(log.Name())))
		}
	})
	m.Log = log
	m.Verb = append(m.Verb, "--secrets-dir", c.root+"/config/secrets")
	if m.Role == binary.JobManager {
		m.Verb = append(m.Verb, "--admin-token-file", c.root+"/config/admin-token")
	} else {
		m.Verb = append(m.Verb, "--authenticate")
	}
	return nil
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
func (c *cluster) roles() (standby, leader *binary.Server) {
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
func (c *cluster) post(p *binary.Server, token, path, body string, async bool) (int, string) {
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
