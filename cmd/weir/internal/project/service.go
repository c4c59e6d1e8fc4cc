package project

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
)

// supervisor runs the command in $1, and kills its own process group when standard input closes.
// That also happens if this process is killed, so no orphan keeps the service's port.
const supervisor = `exec 3<&0 </dev/null
(read -r _ <&3; kill -KILL 0) >/dev/null 2>&1 &
sh -c "$1" 3<&-`

// RunService runs the command of an endpoint in folder, until it exits or ctx is done. The variable
// PORT holds the port of the endpoint's URL. print receives each line of output.
func RunService(ctx context.Context, environ []string, folder string, e *functions.Endpoint, print func(line string)) error {
	cmd := exec.CommandContext(ctx, "sh", "-c", supervisor, "sh", e.Command)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = folder, environ, &syscall.SysProcAttr{Setpgid: true}
	if u, err := url.Parse(e.URL); err == nil && u.Port() != "" {
		cmd.Env = append(slices.Clip(environ), "PORT="+u.Port())
	}
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	output, sink := io.Pipe()
	cmd.Stdout, cmd.Stderr, cmd.Cancel, cmd.WaitDelay = sink, sink, input.Close, 2*time.Second
	var printing sync.WaitGroup
	printing.Go(func() {
		for lines := bufio.NewReader(output); ; {
			line, _, err := lines.ReadLine()
			if err != nil {
				return
			}
			print(string(line))
		}
	})
	err = cmd.Run()
	_ = sink.Close() // closing a pipe cannot fail
	printing.Wait()
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%s: %w", e.Command, err)
	}
	return nil
}

// AwaitService waits until the local port of an endpoint accepts connections, or ctx is done. It
// returns at once if the URL has no loopback port, because the command may not be what serves it.
func AwaitService(ctx context.Context, e *functions.Endpoint) error {
	u, err := url.Parse(e.URL)
	if err != nil || u.Port() == "" || u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback() {
		return nil
	}
	for {
		if connection, err := new(net.Dialer).DialContext(ctx, "tcp", u.Host); err == nil {
			return connection.Close()
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return ctx.Err()
		}
	}
}
