package checkpoint_test

import (
	"testing"
	"time"

	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// attempt returns the manifest at an epoch of attempt id, which started from m.
func attempt(m checkpoint.Manifest, id int64, epoch uint64) checkpoint.Manifest {
	m.Time = time.Unix(0, id)
	m.Begin()
	m.Snapshots = []checkpoint.FileRef{{Number: epoch}}
	return m
}

func TestAManifestContinuesPointsOfItsOwnPastThatAreNotFolded(t *testing.T) {
	backup := attempt(checkpoint.Manifest{}, 1, 10) // the first attempt then continued to 20
	putBack := attempt(backup, 2, 30)
	folded := putBack
	folded.Bases = []checkpoint.FileRef{{Number: 15}}
	looping, busy := putBack, putBack
	for id := range int64(20) {
		looping, busy = attempt(looping, 3+id, 30), attempt(busy, 3+id, 31+uint64(id))
	}
	for name, c := range map[string]struct {
		m      checkpoint.Manifest
		origin int64
		number uint64
		want   bool
	}{
		"TheLastEpoch":                    {backup, 1, 10, true},
		"ALaterOne":                       {backup, 1, 11, false},
		"OfAnAttemptBefore":               {putBack, 1, 10, true},
		"UndoneAndItsNumberGivenOutAgain": {putBack, 1, 11, false},
		"WithThatNumber":                  {putBack, 2, 11, true},
		"OfAnAttemptThatWasUndone":        {putBack, 7, 25, false},
		"Folded":                          {folded, 2, 15, false},
		"BehindTheFold":                   {folded, 2, 16, true},
		"AfterAttemptsWithoutAnEpoch":     {looping, 2, 30, true},
		"OfAnAttemptThatIsForgotten":      {busy, 2, 30, false},
	} {
		if got := c.m.Continues(statestore.Point{Origin: c.origin, Checkpoint: c.number}); got != c.want {
			t.Errorf("%s: %t, with the origins %v", name, got, c.m.Origins)
		}
	}
}
