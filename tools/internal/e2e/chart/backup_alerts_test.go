//go:build kubernetes && linux

package chart

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
)

func TestBackupAlerts(t *testing.T) {
	t.Parallel()
	const none = `absent(ALERTS{alertname=~"WeirBackup.*"})`
	storage, data := t.TempDir(), t.TempDir()
	c := startCluster(t, binary.ClusterConfig{TaskManagers: 1, Env: []string{"WEIR_CHECKPOINT_STORAGE=" + storage}, Customize: func(m *binary.Member) error {
		if m.Role == binary.JobManager {
			m.Data, m.Verb = data, append(m.Verb, "--backup-storage", t.TempDir())
		}
		return nil
	}})
	renameModules := func(from, to string) {
		for _, dir := range []string{storage, data} {
			must(t, os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)))
		}
	}
	c.deploy("default", false)
	must(t, c.invoke())
	p := startPrometheus(t, c.JobManagers...)
	p.awaitAlert("WeirBackupOld") // there has never been one

	renameModules("modules", "lost")
	_, _ = c.leader().Command(t.Context(), "", "backups", "create") // cannot save the job
	p.awaitAlert("WeirBackupIncomplete")
	p.awaitAlert("WeirBackupOld")

	renameModules("lost", "modules")
	c.weir("backups", "create")
	p.await(none)
	p.awaitPanel("weir_backup_last_complete")
}
