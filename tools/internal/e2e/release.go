package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/kubecluster"
)

const chartDir = "deploy/helm/weir"

// release is an installation of the chart, named weir.
type release struct {
	world *world
	node  *kubecluster.Node
}

// install installs the chart. It returns a gateway to the control Service with the admin token,
// which becomes the world's server.
func (r *release) install(ctx context.Context) (*httptest.Server, error) {
	say("helm install")
	err := r.node.Install(ctx, chartDir, r.world.brokers, "--set=image.tag=first",
		"--set=taskManager.slots=2,jobManager.minReadySeconds=5,jobManager.settings.taskmanager-idle=20s")
	if err != nil {
		return nil, err
	}
	admin, err := r.node.Secret(ctx, "weir-admin")
	if err != nil {
		return nil, err
	}
	gateway := httptest.NewServer(r.node.Gateway("weir", string(admin["token"])))
	r.world.server = &binary.Server{URL: gateway.URL}
	return gateway, nil
}

func (r *release) set(ctx context.Context, values string) error {
	return r.node.Command(ctx, "helm", "upgrade", "weir", chartDir, "--reuse-values", "--set="+values)
}

// openInvoker returns a server that spreads requests over both Services, with an invoker's token.
func (r *release) openInvoker(ctx context.Context) (*httptest.Server, error) {
	token, err := r.cli(ctx, "token", "create", "load", "--role=invoker", "--namespace=default")
	if err != nil {
		return nil, err
	}
	gateways := []http.Handler{r.node.Gateway("weir", token), r.node.Gateway("weir-data", token)}
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		gateways[rand.IntN(len(gateways))].ServeHTTP(w, request)
	})), nil
}

// cli runs a weir command in the job's directory, and returns its output.
func (r *release) cli(ctx context.Context, args ...string) (string, error) {
	path, err := filepath.Abs(r.world.weir)
	if err != nil {
		return "", err
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = r.world.job(), append(os.Environ(), "WEIR_SERVER="+r.world.server.URL), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("weir %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
