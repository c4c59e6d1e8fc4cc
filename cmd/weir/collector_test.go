//go:build e2e

package main

import (
	"bufio"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

// realCollector starts the receiver of OpenTelemetry's collector; end ends it, and returns a line for each thing that it has accepted.
func realCollector(t *testing.T) (url string, end func() []string) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	program, err := child.Build(t.Context(), "cmd/weir/testdata/collector", ".", "collector")
	must(err)
	free, err := loopback.Free(1)
	must(err)
	cmd := exec.CommandContext(t.Context(), program, free[0])
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	must(err)
	stdout, err := cmd.StdoutPipe()
	must(err)
	must(cmd.Start())
	said := bufio.NewReader(stdout)
	_, err = said.ReadString('\n') // that it listens
	must(err)
	return "http://" + free[0], func() []string {
		must(stdin.Close())
		text, err := io.ReadAll(said)
		must(err)
		must(cmd.Wait())
		return strings.Split(string(text), "\n")
	}
}

func TestTheReceiverOfARealCollectorAcceptsMetricsAndTraces(t *testing.T) {
	url, end := realCollector(t)
	s, cluster := servedRoles(t)
	server := begin(t, s, "stderr", "server", "--listen", "127.0.0.1:0", "--data-plane", "127.0.0.1:0", "--otlp", url)
	control := server.until(t, `server is listening.* control=(\S+)`)[1]
	cluster.Ready()
	cluster.Deploy(cluster.Job("job", "v1", 1))
	if status, body := send(t, http.MethodPost, "http://"+control+"/in/example/greeter/ann", traceparent); status != 200 {
		t.Fatalf("%d %s", status, body)
	}
	if code := server.end(); code != usererr.ExitOK { // it sends what it has
		t.Fatalf("exit %d: %s", code, server.stderr)
	}
	accepted := end()
	for _, want := range []string{
		"sum weir.function.in of weir is 1",
		"span POST /in/{namespace}/{name}/{key} in " + callerTrace, "span invoke example/greeter in " + callerTrace, "span publish in " + callerTrace,
	} {
		if !slices.Contains(accepted, want) {
			t.Errorf("%q is not among %q", want, accepted)
		}
	}
}
