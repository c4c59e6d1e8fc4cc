//go:build kubernetes

package kubeops

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/kubecluster"
)

type secretData = map[string][]byte

var renderedTLSSecret = regexp.MustCompile(`name: (\S+)\ndata:\n +ca.crt: (\S+)\n +tls.crt: (\S+)\n +tls.key: (\S+)`)

// newCertificates returns the Secrets of both roles, by name, with a new CA.
func newCertificates(t *testing.T) map[string]secretData {
	out, err := exec.Command("helm", "template", "weir", chart, "-n", kubecluster.Namespace, "--set=kafka.brokers=kafka:9092", "-s", "templates/secrets.yaml").Output()
	must(t, err)
	secrets := map[string]secretData{}
	for _, match := range renderedTLSSecret.FindAllStringSubmatch(string(out), -1) {
		secrets[match[1]] = secretData{}
		for i, key := range []string{"ca.crt", "tls.crt", "tls.key"} {
			secrets[match[1]][key], err = base64.StdEncoding.DecodeString(match[2+i])
			must(t, err)
		}
	}
	if len(secrets) != 2 {
		t.Fatalf("the chart generates %d TLS Secrets; want 2", len(secrets))
	}
	return secrets
}

func (l *ledger) patchSecret(t *testing.T, name string, data secretData) {
	patch, err := json.Marshal(map[string]secretData{"data": data})
	must(t, err)
	l.kubectl(t, "patch", "secret", name, "--patch", string(patch))
}

func (l *ledger) rotateCA(t *testing.T) {
	next := newCertificates(t)
	old, err := l.Secret(t.Context(), "weir-jobmanager")
	must(t, err)
	for _, change := range []func(next secretData) secretData{
		func(next secretData) secretData {
			return secretData{"ca.crt": slices.Concat(old["ca.crt"], next["ca.crt"])}
		},
		func(next secretData) secretData {
			return secretData{"tls.crt": next["tls.crt"], "tls.key": next["tls.key"]}
		},
		func(next secretData) secretData { return secretData{"ca.crt": next["ca.crt"]} },
	} {
		for name, data := range next {
			l.patchSecret(t, name, change(data))
		}
		l.awaitPods(t, func(pod *kubecluster.Pod) bool {
			for key, want := range change(next["weir-"+pod.Metadata.Labels["app.kubernetes.io/component"]]) {
				if got, err := l.MountedSecret(pod, "tls", key); err != nil || !bytes.Equal(got, want) {
					return false
				}
			}
			return true
		})
	}
	l.load.pause(t, func() { l.killLeader(t) }) // TaskManagers must connect with the new certificates
}

func (l *ledger) rotateAdminToken(t *testing.T) {
	old := l.admin
	l.patchSecret(t, "weir-admin", secretData{"token": []byte(rand.Text() + rand.Text())})
	l.load.pause(t, func() {
		l.kubectl(t, "rollout", "restart", "statefulset/weir-jobmanager")
		l.kubectl(t, "rollout", "status", "statefulset/weir-jobmanager", "--timeout=6m")
	})
	l.logIn(t)
	if _, err := call(t.Context(), http.MethodGet, old+"/v1/jobs", "", "Accept", "*/*"); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("a request with the old token returned %v; want 401", err)
	}
}
