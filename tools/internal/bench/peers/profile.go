package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/loopback"
)

// profiler keeps a CPU profile of each of a system's processes. A nil profiler enables none.
type profiler struct {
	prefix    string            // of the files' paths
	addresses map[string]string // by the name of the process
}

// enable returns the environment with which a process serves profiles.
func (p *profiler) enable(name string) ([]string, error) {
	if p == nil {
		return nil, nil
	}
	free, err := loopback.Free(1)
	if err != nil {
		return nil, err
	}
	p.addresses[name] = free[0]
	return []string{"WEIR_PPROF=" + free[0]}, os.MkdirAll(filepath.Dir(p.prefix), 0o755)
}

// record profiles all processes at the same time.
func (p *profiler) record(ctx context.Context, d time.Duration) error {
	var group errgroup.Group
	for name, address := range p.addresses {
		url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", address, max(1, d.Seconds()))
		group.Go(func() error { return download(ctx, url, p.prefix+"-"+name+".pprof") })
	}
	return group.Wait()
}

func download(ctx context.Context, url, file string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("get %s: %s", url, response.Status)
	}
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	return os.WriteFile(file, body, 0o644)
}
