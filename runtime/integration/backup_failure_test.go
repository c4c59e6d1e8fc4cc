package integration_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/backup"
)

func TestABackupListsAJobThatFailsBeforeItsOutputIsPublished(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		i := o.install(0)
		job := i.job("job", "counter", "t/counter")
		job.Checkpoints.Interval, job.Restart = 5*time.Second, functions.Restart{Strategy: "none"}
		i.Deploy(job)
		time.Sleep(time.Second)
		publishing := make(chan bool, 1)
		o.broker.Publish = func(string, uint64) error {
			publishing <- true
			i.Fault(noRoom("write")) // fails the job at its next checkpoint
			o.broker.Produce("in", "ann", []byte("1"))
			time.Sleep(10 * time.Second)
			return errors.New("unavailable")
		}
		o.broker.Produce("in", "ann", []byte("1"))
		<-publishing
		if b := i.backUp("during", backup.Partial); !strings.Contains(b.Failed[0].Error, "unpublished") {
			t.Errorf("the backup reports %q", b.Failed[0].Error)
		}
	})
}
