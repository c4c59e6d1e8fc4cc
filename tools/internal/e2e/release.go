package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/kubecluster"
)

const (
	chartDir = "deploy/helm/weir"

	chartControlPort, chartDataPort, chartRPCPort = 8088, 8089, 6123
)

// release is an installation of the chart, named weir.
type release struct {
	world   *world
	cluster *kubecluster.Cluster
	node    *kubecluster.Node
}

// install installs the chart. It returns a gateway to the control Service with the admin token,
// which becomes the world's server.
func (r *release) install(ctx context.Context) (*httptest.Server, error) {
	say("helm install")
	err := r.cluster.Command(ctx, "helm", "install", "weir", chartDir, "--wait", "--timeout=6m",
		"--set=kafka.brokers="+r.world.brokers, "--set=image.tag=first",
		"--set=settings.checkpoint-topic-allow=min.insync.replicas", // there is only one broker
		"--set=taskManager.slots=2,jobManager.minReadySeconds=5,jobManager.settings.taskmanager-idle=20s")
	if err != nil {
		return nil, err
	}
	admin, errSecret := r.cluster.Secret(ctx, "weir-admin")
	control, errProxy := r.proxy(ctx, "weir", string(admin["token"]))
	if err := errors.Join(errSecret, errProxy); err != nil {
		return nil, err
	}
	gateway := httptest.NewServer(control)
	r.world.server = &binary.Server{URL: gateway.URL}
	return gateway, nil
}

func (r *release) set(ctx context.Context, values string) error {
	return r.cluster.Command(ctx, "helm", "upgrade", "weir", chartDir, "--reuse-values", "--set="+values)
}

// proxy returns a handler that sends each request to a random ready pod of a Service. It adds the
// token, and verifies the pod's certificate for the Service's DNS name.
func (r *release) proxy(ctx context.Context, name, token string) (http.Handler, error) {
	var service struct {
		Spec struct {
			Selector map[string]string
			Ports    []struct{ TargetPort int }
		}
	}
	secret, err := r.cluster.Secret(ctx, "weir-jobmanager")
	if err = errors.Join(err, r.cluster.Admin.Get(ctx, "services", name, &service)); err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: name + "." + kubecluster.Namespace + ".svc"}
	config.RootCAs.AppendCertsFromPEM(secret["ca.crt"])
	return &httputil.ReverseProxy{
		Transport: &http.Transport{TLSClientConfig: config},
		Rewrite: func(request *httputil.ProxyRequest) {
			if pods := r.node.Ready(service.Spec.Selector); len(pods) > 0 { // otherwise the request fails
				request.SetURL(&url.URL{Scheme: "https", Host: r.node.Address(pods[rand.IntN(len(pods))], service.Spec.Ports[0].TargetPort)})
			}
			request.Out.Header.Set("Authorization", "Bearer "+token)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		},
	}, nil
}

// openInvoker returns a server that spreads requests over both Services, with an invoker's token.
func (r *release) openInvoker(ctx context.Context) (*httptest.Server, error) {
	token, errToken := r.cli(ctx, "token", "create", "load", "--role=invoker", "--namespace=default")
	control, errControl := r.proxy(ctx, "weir", token)
	data, errData := r.proxy(ctx, "weir-data", token)
	if err := errors.Join(errToken, errControl, errData); err != nil {
		return nil, err
	}
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		[]http.Handler{control, data}[rand.IntN(2)].ServeHTTP(w, request)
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
