//go:build e2e

package main

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/calls"
)

// idleTime is longer than Weir keeps an unused connection to S3, and out of step with its polls.
const idleTime = 17300 * time.Millisecond

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// counted is Weir on an S3 whose round trips are recorded.
type counted struct {
	*binary.Server
	t   *testing.T
	dir string

	mu                sync.Mutex
	connections       map[string]bool
	ofJobs, ofCluster []string
}

func startCounted(t *testing.T, cluster binary.ClusterConfig) *counted {
	c := &counted{t: t, dir: t.TempDir(), connections: map[string]bool{}}
	check(t, guest.Build(t.Context(), filepath.Join(c.dir, "guest.wasm"), "github.com/weir-run/weir/tools/internal/bench/guest"))
	server, err := s3server.Start(t.Context(), t.TempDir())
	check(t, err)
	t.Cleanup(func() { check(t, server.Stop()) })
	proxy, err := s3server.NewProxy(server.URL())
	check(t, err)
	t.Cleanup(proxy.Close)
	proxy.Fault, cluster.Dir = c.record, t.TempDir()
	cluster.Env = append(slices.Concat(cluster.Env, s3server.Env()),
		"WEIR_CHECKPOINT_STORAGE=s3://"+s3server.Bucket, "WEIR_S3_ENDPOINT="+proxy.URL(), "WEIR_S3_PATH_STYLE=true")
	cluster.Path, err = binary.Find()
	check(t, err)
	started, err := binary.StartCluster(t.Context(), cluster)
	check(t, err)
	t.Cleanup(func() { check(t, started.Close()) })
	c.Server, err = started.Leader(t.Context())
	check(t, err)
	return c
}

func (c *counted) record(r *http.Request) s3server.Fault {
	c.mu.Lock()
	defer c.mu.Unlock()
	kind, name := r.Method, strings.TrimPrefix(r.URL.Path, "/"+s3server.Bucket+"/")
	if query := r.URL.Query(); query.Has("list-type") {
		kind, name = "LIST", query.Get("prefix")
	}
	trips := &c.ofJobs
	if directory, _, _ := strings.Cut(name, "/"); !slices.Contains([]string{"jobs", "registry", "history"}, directory) {
		trips, kind = &c.ofCluster, kind+" "+directory
	}
	if !c.connections[r.RemoteAddr] {
		c.connections[r.RemoteAddr], *trips = true, append(*trips, "connect")
	}
	*trips = slices.Concat(*trips, r.Header["Expect"], []string{kind})
	return s3server.None
}

// take returns the round trips since the last call.
func (c *counted) take() (ofJobs, ofCluster []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ofJobs, ofCluster, c.ofJobs, c.ofCluster = c.ofJobs, c.ofCluster, nil, nil
	return ofJobs, ofCluster
}

// deploy starts a counter, and returns a function that writes to it and checks the reply.
func (c *counted) deploy(name, settings string) (write func()) {
	text := strings.Replace(moduleYAML, "counter, parallelism: 2", name+", namespace: "+name+", "+settings, 1)
	check(c.t, os.WriteFile(filepath.Join(c.dir, "module.yaml"), []byte(text), 0o644))
	_, err := c.Command(c.t.Context(), c.dir, "deploy")
	check(c.t, err)
	load := calls.New("key", 1, keys, func(key string) string { return c.URL + "/n/" + name + "/in/bench/hit/" + key })
	c.t.Cleanup(load.Close)
	return func() {
		_, err := load.Run(c.t.Context(), time.Nanosecond)
		check(c.t, err)
	}
}

func TestAWriteAfterIdleTimeTakesTwoS3RoundTrips(t *testing.T) {
	c := startCounted(t, binary.ClusterConfig{TaskManagers: 2, Slots: 1})
	write := c.deploy("counter", "parallelism: 2")
	for range 3 { // a health check may happen to occupy the open connection
		c.take()
		time.Sleep(idleTime)
		_, idle := c.take()
		write()
		trips, _ := c.take()
		t.Log(trips, "after", tally(idle))
		if slices.Equal(trips, []string{"PUT", "GET"}) {
			return
		}
	}
	t.Error("no write took only a PUT and a GET")
}

func tally(trips []string) map[string]int {
	counts := map[string]int{}
	for _, kind := range trips {
		counts[kind]++
	}
	return counts
}

// The log of this test has the counts behind the costs in docs/storage.md.
func TestS3RequestsOfLightlyUsedJobs(t *testing.T) {
	const jobs, writes, wakes = 100, 1000, 5
	cluster := binary.ClusterConfig{JobManagers: 2, TaskManagers: 2, Election: "file:" + filepath.Join(t.TempDir(), "lock")}
	c := startCounted(t, cluster)
	token := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(token, []byte(rand.Text()+rand.Text()), 0o600))
	cluster.Election, cluster.Env = cluster.Election+"2", []string{"WEIR_ADMIN_TOKEN_FILE=" + token}
	authenticated := startCounted(t, cluster)
	count := func(what string, maxDear int, work func()) {
		c.take()
		work()
		ofJobs, ofCluster := c.take()
		counts := tally(ofJobs)
		t.Logf("%s: jobs %v, cluster %v", what, counts, tally(ofCluster))
		if dear := counts["PUT"] + counts["LIST"]; dear > maxDear {
			t.Errorf("%s: %d PUT and LIST requests, want at most %d", what, dear, maxDear)
		}
	}
	var write func()
	for n := range jobs {
		write = c.deploy(fmt.Sprint("job", n), "parallelism: 1")
	}
	time.Sleep(idleTime / 2) // events are stored in the background
	authenticated.take()
	count("an idle minute", 0, func() { time.Sleep(time.Minute) })
	_, polls := authenticated.take()
	t.Log("that minute in a cluster with authentication:", tally(polls))
	count(fmt.Sprint(writes, " writes"), writes*11/10, func() {
		for range writes {
			write()
		}
	})
	write = c.deploy("sleeper", "autoscale: {min: 0, max: 1, idleAfter: 1s}")
	awaitSleep := func() {
		check(t, c.WaitJob(t.Context(), "sleeper", func(v *jobmanager.JobView) bool { return v.State == "sleeping" }))
	}
	awaitSleep()
	count(fmt.Sprint(wakes, " writes that wake a job"), wakes*20, func() {
		for range wakes {
			write()
			awaitSleep()
		}
	})
}
