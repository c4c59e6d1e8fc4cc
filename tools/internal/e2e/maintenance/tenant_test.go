//go:build upgrade

package maintenance

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/testenv/binary"
)

const bankSecret = "the-key-of-the-bank"

// bank responds with the request's path, if the request has the secret.
func bank(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != bankSecret {
		http.Error(w, "wrong secret", http.StatusUnauthorized)
		return
	}
	fmt.Fprint(w, r.URL.Path)
}

// tenant is the namespace "ads", with a policy, a quota, a secret, tokens and the job "ads-job".
type tenant struct {
	*cluster
	deployer, invoker, revoked, outsider string // tokens

	spec   string // module.yaml
	kafka  *kgo.Client
	output []string // "KEY VALUE" of the committed records read so far
}

// deployTenant deploys a module with the module.yaml in dir.
func deployTenant(c *cluster, dir, module, serviceURL string) *tenant {
	secret := c.root + "/config/secrets/ads/bank"
	c.write(secret, bankSecret)
	a := &tenant{
		cluster:  c,
		deployer: c.weir(c.admin, "token create ci --role deployer --namespace ads --expires 1d"),
		invoker:  c.weir(c.admin, "token create app --role invoker --namespace ads"),
		revoked:  c.weir(c.admin, "token create leaked --role invoker --namespace ads"),
		outsider: c.weir(c.admin, "token create other --role deployer --namespace other"),
		spec:     strings.NewReplacer("SERVICE", serviceURL, "SECRET", secret).Replace(string(must(os.ReadFile(dir + "/module.yaml")))),
	}
	c.weir(c.admin, "token revoke leaked --namespace ads")
	c.weir(c.admin, "policy set ads --read-topics ads-* --write-topics ads-* --groups ads-* --hosts "+must(url.Parse(serviceURL)).Host)
	c.weir(c.admin, "quota set ads --slots 5")
	c.write(c.project+"/guest.wasm", string(must(os.ReadFile(module))))
	c.write(c.project+"/module.yaml", a.spec)
	c.weir(a.deployer, "deploy")
	a.kafka = must(kgo.NewClient(kgo.SeedBrokers(c.broker), kgo.UnknownTopicRetries(-1),
		kgo.ConsumeTopics("ads-out"), kgo.FetchIsolationLevel(kgo.ReadCommitted())))
	c.Cleanup(a.kafka.Close)
	return a
}

// checkAccess checks the roles, the revocation, the quota, the policy and the audit log.
func (a *tenant) checkAccess() {
	a.Helper()
	a.wantRefusal(a.invoker, "pause ads-job", "forbidden")
	a.wantRefusal(a.outsider, "pause ads-job", "unknown-job")
	a.wantRefusal(a.revoked, "whoami", "unauthenticated")
	for _, p := range a.taskManagers {
		if status, body := a.post(p, a.revoked, "any/key", "", true); status != http.StatusUnauthorized {
			a.Errorf("the revoked token got %d %s", status, body)
		}
	}
	a.wantRefusal(a.deployer, "scale ads-job --parallelism 6", "may use 5 slots")
	a.write(a.project+"/module.yaml", strings.ReplaceAll(a.spec, "ads-out", "payroll"))
	a.wantRefusal(a.deployer, "deploy", "policy")
	a.write(a.project+"/module.yaml", a.spec)
	if log := a.weir(a.admin, "audit"); !strings.Contains(log, "revoke-token") {
		a.Errorf("the audit log lacks the revocation:\n%s", log)
	}
}

// submit sends an asynchronous request. Like any client, it repeats it while the job is unavailable.
func (a *tenant) submit(p *binary.Server, path, body string) {
	a.Helper()
	a.await(func() error {
		status, text := a.post(p, a.invoker, path, body, true)
		if status == http.StatusAccepted {
			return nil
		}
		if status != http.StatusServiceUnavailable {
			a.Fatalf("%s: %d %s", path, status, text)
		}
		return fmt.Errorf("%s: %s", path, text)
	})
}

func (a *tenant) produce(key string, value int, at time.Time) {
	a.check(a.kafka.ProduceSync(a.Context(), &kgo.Record{Topic: "ads-in", Key: []byte(key), Value: fmt.Append(nil, value), Timestamp: at}).FirstErr())
}

// without returns list with one occurrence of each item removed.
func without(list, items []string) []string {
	list = slices.Clone(list)
	for _, item := range items {
		if i := slices.Index(list, item); i >= 0 {
			list = slices.Delete(list, i, i+1)
		}
	}
	return list
}

// awaitOutput reads until the output includes want.
func (a *tenant) awaitOutput(want ...string) {
	a.Helper()
	ctx, cancel := context.WithTimeout(a.Context(), waitLimit)
	defer cancel()
	for len(without(want, a.output)) > 0 {
		if ctx.Err() != nil {
			a.Fatalf("missing output %q\nother output %q\n%s", without(want, a.output), without(a.output, want), a.weir(a.admin, "events ads-job"))
		}
		for _, r := range a.kafka.PollFetches(ctx).Records() {
			a.output = append(a.output, fmt.Sprintf("%s %s", r.Key, r.Value))
		}
	}
}

// finish stops the job, and checks that its whole output is want, in any order.
func (a *tenant) finish(want ...string) {
	a.Helper()
	a.awaitOutput(want...)
	a.weir(a.deployer, "stop ads-job")
	a.check(a.kafka.ProduceSync(a.Context(), &kgo.Record{Topic: "ads-out", Key: []byte("the"), Value: []byte("end")}).FirstErr())
	a.awaitOutput("the end")
	if extra := without(a.output, append(want, "the end")); len(extra) > 0 {
		a.Fatalf("unexpected output %q", extra)
	}
}
