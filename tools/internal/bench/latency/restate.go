package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/tools/internal/bench/calls"
)

// restate starts three nodes whose log needs two copies of a record. Each node has a function
// process on its own host, so that calling it adds no network delay.
func (t *trial) restate(ctx context.Context, fsync bool) (string, error) {
	var peers []string
	for n := range clusterSize {
		peers = append(peers, `"http://`+address(firstNode+n, peerPort)+`"`)
	}
	function := fmt.Sprint("127.0.0.1:", functionPort)
	for host := firstNode; host < firstNode+clusterSize; host++ {
		name := fmt.Sprint("node", host)
		node := exec.Command(t.Restate.Server, "--no-logo", "--base-dir", t.dir, "--node-name", name)
		node.Env = []string{
			"RESTATE_DISABLE_TELEMETRY=true", "DO_NOT_TRACK=1", "RESTATE_LISTEN_MODE=tcp", "RESTATE_DEFAULT_REPLICATION=2",
			"RESTATE_METADATA_CLIENT__ADDRESSES=[" + strings.Join(peers, ",") + "]",
			fmt.Sprint("RESTATE_AUTO_PROVISION=", host == firstNode),
			fmt.Sprint("RESTATE_LOG_SERVER__ROCKSDB_DISABLE_WAL_FSYNC=", !fsync),
			fmt.Sprint("RESTATE_BIND_IP=", ip(host)), fmt.Sprint("RESTATE_ADVERTISED_HOST=", ip(host)),
			fmt.Sprint("RESTATE_BIND_PORT=", peerPort), fmt.Sprint("RESTATE_INGRESS__BIND_PORT=", dataPort),
			fmt.Sprint("RESTATE_ADMIN__BIND_PORT=", controlPort),
		}
		if err := errors.Join(t.launch(host, name, node), t.launch(host, name+"-counter", exec.Command(t.Restate.Counter, function))); err != nil {
			return "", err
		}
	}
	admin, pattern := "http://"+address(firstNode, controlPort), "http://"+address(firstNode, dataPort)+"/KeyedCounter/%s/add"
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := postUntilAccepted(ctx, admin+"/deployments", `{"uri": "http://`+function+`"}`)
	for key := 0; key < keys && err == nil; key++ { // partitions start one by one
		err = postUntilAccepted(ctx, fmt.Sprintf(pattern, fmt.Sprint(key)), "0")
	}
	return pattern, err
}

func (t *trial) launch(host int, name string, cmd *exec.Cmd) error {
	output, err := os.Create(filepath.Join(t.dir, name+".log"))
	if err != nil {
		return err
	}
	defer output.Close() // the process has its own descriptor
	cmd.Stdout, cmd.Stderr = output, output
	if _, err := cmd.StdinPipe(); err != nil { // the counter exits at the end of its input
		return err
	}
	gone, err := child.StartBy(t.hosts.begin[host], cmd)
	if err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	t.closers = append(t.closers, func() error { return child.Kill(cmd, gone) })
	return nil
}

// postUntilAccepted repeats a request until it succeeds.
func postUntilAccepted(ctx context.Context, url, body string) error {
	for {
		_, err := calls.Post(ctx, http.DefaultClient, url, body)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for Restate: %w", errors.Join(err, ctx.Err()))
		case <-time.After(100 * time.Millisecond):
		}
	}
}
