//go:build kubernetes

package gitops

import (
	"os"
	"os/exec"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// loseTheCluster rebuilds Weir from Git and a backup. Git has retired one job since the backup. The
// load's receiver fails the test if a job starts empty, because its counts would begin again.
func (s *scenario) loseTheCluster(t *testing.T) {
	s.command(t, "backups", "create", "nightly")
	retired, saved := s.jobs[0], s.load.sent()
	must(t, os.Remove(s.git.file(retired)))
	s.kubectl(t, "delete", "customresourcedefinitions", "weirjobs.weir.run", "weirnamespaces.weir.run", "--timeout=6m")
	must(t, s.cluster.Command(t.Context(), "helm", "uninstall", "weir"))
	s.site.lose(t)
	s.load.sendRound(t)
	s.jobs = s.jobs[1:]
	s.load.retire(retired)

	s.site.install(t)
	s.kubectl(t, "wait", "customresourcedefinitions", "--all", "--for=condition=Established")
	s.kubectl(t, "apply", "--filename="+s.git.dir)
	s.awaitJobs(t, outcome{ready: "False", reason: "JobMissing", text: "weir backups restore nightly"})
	if jobs := get[[]jobmanager.JobView](t, s, "/v1/jobs"); len(jobs) > 0 {
		t.Fatalf("before the restore, there are the jobs %+v", jobs)
	}
	s.command(t, "backups", "restore", "nightly")
	s.command(t, "backups", "resume", "--original-gone")
	s.awaitJobs(t, running(3))
	s.checkCounts(t)
	if state, n := s.view(t, retired).State, s.load.published(retired); state == jobmanager.Running || n != saved*keysPerJob {
		t.Errorf("the retired job is %s, and has published %d records; want %d", state, n, saved*keysPerJob)
	}
}

// command runs the CLI as an admin.
func (s *scenario) command(t *testing.T, args ...string) {
	t.Helper()
	url, token := s.site.api(t)
	cmd := exec.CommandContext(t.Context(), weir(t), args...)
	cmd.Env = []string{"HOME=" + t.TempDir(), "WEIR_SERVER=" + url, "WEIR_TOKEN=" + token}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, out)
	}
}
