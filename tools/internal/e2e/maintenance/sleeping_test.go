//go:build upgrade

package maintenance

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/postgresserver"
)

const sleeperSpec = `{kind: weir.v1/job, spec: {name: NAME, namespace: NAME, autoscale: {min: 0, max: 1, idleAfter: 1s}}}
---
{kind: weir.v1/module, spec: {file: guest.wasm}}
`

// sleepers is the workload of testdata/sleeping. The main job reads a table. The job "light" wakes
// in every round, and "deep" sleeps through the upgrade with a restore point and a waiting run.
type sleepers struct {
	*tenant
	database       *postgresserver.Server
	point          struct{ Checkpoint uint64 }
	changes, wakes int
	want           []string // Kafka output
}

func TestRollingUpgradeKeepsSleepingJobsRestorePointsAndTableInput(t *testing.T) {
	testRollouts(t, func(c *cluster) rollout {
		s := &sleepers{database: must(postgresserver.Start(c.Context(), "wal_level=logical"))}
		c.Cleanup(func() { c.check(s.database.Stop()) })
		must(s.database.Query(c.Context(), "CREATE TABLE rounds (key text PRIMARY KEY, round int); ALTER TABLE rounds REPLICA IDENTITY FULL"))
		s.tenant = deployTenant(c, "testdata/sleeping", *release+"/sleeping.wasm", s.database.URL())
		for _, name := range []string{"light", "deep"} {
			c.write(c.project+"/sleeper.yaml", strings.ReplaceAll(sleeperSpec, "NAME", name))
			c.weir(c.admin, "deploy -f sleeper.yaml")
		}
		s.invoke("deep", "ads/counter ann 1", "1")
		c.weir(c.admin, "invoke --tenant deep --async ads/wait run before")
		c.check(json.Unmarshal([]byte(c.weir(c.admin, "restore-points create deep -o json")), &s.point))
		s.invoke("deep", "ads/counter ann 1", "2")
		s.awaitSleep("deep")
		return rollout{s.tenant, s}
	})
}

func (s *sleepers) invoke(namespace, arguments, want string) {
	s.Helper()
	if got := s.weir(s.admin, "invoke --tenant "+namespace+" "+arguments); got != want {
		s.Fatalf("%s: %s: got %q, want %q", namespace, arguments, got, want)
	}
}

func (s *sleepers) awaitSleep(job string) {
	s.await(func() error {
		var view struct{ State string }
		s.check(json.Unmarshal([]byte(s.weir(s.admin, "jobs -o json "+job)), &view))
		if view.State != "sleeping" {
			return fmt.Errorf("job %s is %s", job, view.State)
		}
		return nil
	})
}

func (s *sleepers) change() {
	s.changes++
	for _, key := range keys {
		must(s.database.Query(s.Context(), fmt.Sprintf("INSERT INTO rounds VALUES ('%s', %d) ON CONFLICT (key) DO UPDATE SET round = excluded.round", key, s.changes)))
		s.want = append(s.want, fmt.Sprint(key, " round ", s.changes, " change ", s.changes))
	}
}

func (s *sleepers) during(replace func()) {
	s.change()
	replace()
}

func (s *sleepers) round() {
	s.change()
	s.awaitOutput(s.want...)
	s.wakes++
	s.invoke("light", "ads/counter ann 1", fmt.Sprint(s.wakes))
	s.awaitSleep("light")
}

func (s *sleepers) complete() {
	s.invoke("deep", "ads/counter ann 1", "3")
	s.weir(s.admin, fmt.Sprint("restore deep --yes --at ", s.point.Checkpoint))
	s.invoke("deep", "ads/counter ann 10", "11")
	s.weir(s.admin, "invoke --tenant deep ads/wait#signal.go run after")
	s.invoke("deep", "ads/wait run ignored", "before after")
	s.finish(s.want...)
}
