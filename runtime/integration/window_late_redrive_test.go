package integration_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestARedrivenLetterWhoseOutputIsLateBecomesOneLateRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fails atomic.Bool
		fails.Store(true)
		module := relayedWindows(&fails)
		module[2].Run = ignoringLate()[1].Run
		j := &windowJob{Cluster: start(t, module), t: t}
		j.Deploy(inEdition2(j.relayed(tumblingOf10(0))))
		j.send("k", "5 10")
		j.watermark(500)
		expectAttention(t, j.Cluster, "dead-letters")
		fails.Store(false)
		j.listLetters()
		j.redriveAll(jobmanager.RedriveView{Redriven: 1})
		if view := expectAttention(t, j.Cluster, "late-records"); view.LateRecords != 1 {
			t.Errorf("%d late records, want 1", view.LateRecords)
		}
	})
}
