//go:build upgrade

package maintenance

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/redisserver"
)

// The steps are those of docs/reference/backups.md, for a stopped cluster.
func TestClusterIsRestoredFromBackup(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(bank))
	t.Cleanup(service.Close)
	redis := must(redisserver.Start(t.Context(), t.TempDir()))
	t.Cleanup(func() { redis.Stop() })
	t.Setenv("WEIR_REDIS", redis.Address)
	c, module, backup := startCluster(t, must(binary.Find()), 1), t.TempDir()+"/guest.wasm", t.TempDir()
	c.check(guest.Build(t.Context(), module, "./testdata/approval"))
	a, tm := deployTenant(c, "testdata/approval", module, service.URL), c.taskManagers[0]
	a.produce("k", 1, time.Now())
	a.submit(tm, "expense/e1", "taxi")
	a.awaitOutput("k 1", "e1 waiting")

	c.weir(a.deployer, "pause ads-job")
	c.stop()
	c.shell(backup, `umask 077; for d in storage config; do tar -C "$ROOT/$d" -czf $d.tgz .; done`)
	a.produce("k", 2, time.Now())

	c.restore(backup)
	c.weir(a.deployer, "resume ads-job")
	a.checkAccess()
	a.submit(tm, "expense/e1/signal.approved", "ann")
	a.awaitOutput("k 3", "e1 /bank/taxi/ann")

	// The cluster has now published output that the backup does not know of.
	c.weir(a.deployer, "pause ads-job")
	c.stop()
	c.restore(backup)
	for range 20 { // each attempt writes a manifest
		c.wantRefusal(a.deployer, "resume ads-job", "lane marker does not fit the manifest")
	}
	c.weir(a.deployer, "savepoints create ads-job --name ads-job-rescue")
	c.weir(a.deployer, "delete ads-job")
	c.weir(a.deployer, "deploy . --savepoint ads-job-rescue")
	c.weir(a.deployer, "scale ads-job --parallelism 2")
	a.submit(tm, "expense/e1/signal.approved", "bob")
	a.produce("k", 4, time.Now())
	a.finish("k 1", "e1 waiting", "k 3", "e1 /bank/taxi/ann", "k 3", "e1 /bank/taxi/bob", "k 7")
}

func (c *cluster) stop() {
	standby, leader := c.roles()
	for _, p := range slices.Concat(c.taskManagers, []*binary.Server{standby, leader}) {
		c.check(p.Stop())
	}
}

func (c *cluster) shell(dir, script string) {
	cmd := exec.CommandContext(c.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "ROOT="+c.root)
	if out, err := cmd.CombinedOutput(); err != nil {
		c.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// restore deletes all directories of a stopped cluster, and follows the manual until the job can resume.
func (c *cluster) restore(backup string) {
	c.check(os.RemoveAll(c.root))
	c.shell(backup, `for d in storage config; do mkdir -p "$ROOT/$d"; tar -C "$ROOT/$d" -xpzf $d.tgz; done`)
	for _, p := range slices.Concat(c.jobManagers, c.taskManagers) {
		c.check(p.Restart(c.Context()))
	}
	for command, want := range map[string]string{"jobs": "suspended", "token list": "invoker", "policy show ads": "ads-*", "quota": "ads"} {
		if out := c.weir(c.admin, command); !strings.Contains(out, want) {
			c.Fatalf("weir %s lacks %q:\n%s", command, want, out)
		}
	}
	var job struct{ UID string }
	c.check(json.Unmarshal([]byte(c.weir(c.admin, "jobs ads-job -o json")), &job))
	c.shell(backup, `cli="redis-cli -u redis://$WEIR_REDIS"; $cli --scan --pattern 'weir:{`+job.UID+`*' | xargs -r -n 1 $cli unlink`)
	c.weir(c.admin, "checkpoints verify ads-job")
}
