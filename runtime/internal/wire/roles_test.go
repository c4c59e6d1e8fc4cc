package wire_test

import (
	"testing"

	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestATaskManagerCertificateCannotActAsAJobManager(t *testing.T) {
	s, ca := &streets{}, authority(t)
	as := func(ca *kafkabroker.Authority, role, name string, seeds ...string) func(*wire.HostConfig) {
		dir := t.TempDir()
		files := issue(t, ca, dir)
		if err := ca.Issue(dir, role); err != nil {
			t.Fatal(err)
		}
		return func(c *wire.HostConfig) {
			secured(files, seeds...)(c)
			c.Name, c.ManagerCertName = name, "manager.test"
		}
	}
	leader := start(t, s, "jobmanager/1", as(ca, "manager", "jobmanager-1"))
	dialed := start(t, s, "jobmanager/2", as(ca, "worker", "dialed"))
	foreign := start(t, s, "jobmanager/3", as(authority(t), "manager", "foreign"))
	worker := start(t, s, "t", as(ca, "worker", "t", leader.address, dialed.address, foreign.address))
	start(t, s, "resourcemanager", as(ca, "worker", "dialing", worker.address))
	worker.log.await(t, "dialed may not act as jobmanager/2")
	worker.log.await(t, "dialing may not act as resourcemanager")
	worker.log.await(t, "unknown authority")

	(&mail{t: t, from: worker.endpoint}).here("jobmanager/1")
	worker.endpoint.Send("jobmanager/1", &wire.Lost{})
	leader.log.await(t, "requires the certificate of a JobManager")
}
