package kubecluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strconv"
	"time"

	"github.com/weir-run/weir/internal/base/kubeapi"
)

// Label selectors of the chart's pods.
const (
	JobManagers  = "app.kubernetes.io/component=jobmanager"
	TaskManagers = "app.kubernetes.io/component=taskmanager"
)

// connectTimeout is short because a Service drops packets while it still lists a deleted pod.
const connectTimeout = time.Second

var jobManagerPod = regexp.MustCompile(`weir-jobmanager-[0-9]`)

// Install installs a chart as the release weir, with resources that fit on a small node. It passes
// flags to helm.
func (n *Node) Install(ctx context.Context, chart, brokers string, flags ...string) error {
	args := []string{"install", "weir", chart, "--wait", "--timeout=6m", "--set=kafka.brokers=" + brokers,
		"--set=image.repository=localhost/weir,image.pullPolicy=Never,taskManager.resources.requests.cpu=250m",
		"--set=settings.checkpoint-topic-allow=min.insync.replicas", // there is only one broker
	}
	return n.Command(ctx, "helm", append(args, flags...)...)
}

// AwaitLeader returns the holder of the release's Lease and its pod, once that holder is not former.
func (n *Node) AwaitLeader(ctx context.Context, former string) (holder, pod string, err error) {
	err = Eventually(ctx, func() error {
		var lease struct {
			Spec struct{ HolderIdentity string }
		}
		err := n.Admin.Get(ctx, kubeapi.Leases, "weir-weir-jobmanager", &lease)
		holder = lease.Spec.HolderIdentity
		pod = jobManagerPod.FindString(holder)
		if pod == "" || holder == former {
			return errors.Join(err, fmt.Errorf("the Lease is held by %q", holder))
		}
		return nil
	})
	return holder, pod, err
}

// Gateway returns a handler that passes requests to a Service of the release, with a token.
func (n *Node) Gateway(service, token string) http.Handler {
	return &httputil.ReverseProxy{
		Transport: &http.Transport{DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return n.dial(ctx, service) }},
		Rewrite: func(request *httputil.ProxyRequest) {
			request.SetURL(&url.URL{Scheme: "https", Host: service})
			request.Out.Header.Set("Authorization", "Bearer "+token)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		},
	}
}

// dial looks up the Service and the CA each time, because tests replace both.
func (n *Node) dial(ctx context.Context, name string) (net.Conn, error) {
	var service struct {
		Spec struct {
			ClusterIP string
			Ports     []struct{ Port int }
		}
	}
	secret, err := n.Secret(ctx, "weir-jobmanager")
	if err = errors.Join(err, n.Admin.Get(ctx, "services", name, &service)); err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: name + "." + Namespace + ".svc"}
	config.RootCAs.AppendCertsFromPEM(secret["ca.crt"])
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: connectTimeout}, Config: config}
	return dialer.DialContext(ctx, "tcp", net.JoinHostPort(service.Spec.ClusterIP, strconv.Itoa(service.Spec.Ports[0].Port)))
}
