package loading

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Backup stands for an ingress in the load that outlasts the replay of a restored backup, and any replay
// of a job with a TTL. Requests to such a job wait for it: a replay holds expiry, so they could use a
// value that expired hours ago.
//
// A task reports LoadDone once it no longer holds expiry. So the load ends one checkpoint after the
// replay, and no request can cause a message to a task that has yet to learn of that end.
const Backup = "restored backup"

// AfterBackup returns the loads of a job that continues from the checkpoint of a backup. Nothing records
// how far the original has read, so all sources count as rewound. In every job, timers also wait for
// the calls that were pending, and for those that the replay makes.
func AfterBackup(job *functions.Job, saved *checkpoint.Manifest) checkpoint.Loads {
	point := *saved
	if point.RanAt != 0 { // a paused job has fired no timer since
		point.Time = time.UnixMilli(point.RanAt)
	}
	loads := slices.DeleteFunc(AfterRestore(job, &point, nil), func(l checkpoint.Load) bool { return l.Ingress == Backup || l.Ingress == CatchUp })
	if HeldAt(loads) != 0 {
		loads = append(loads, checkpoint.Load{Ingress: Backup})
	}
	return append(loads, checkpoint.Load{Ingress: CatchUp})
}

// ReplaysBackup reports whether the load Backup is unfinished.
func ReplaysBackup(loads checkpoint.Loads) bool {
	load := loads.Of(Backup)
	return load.Ingress != "" && load.Stage != checkpoint.LoadDone
}

// HoldsRequests reports whether requests must wait for the replay of kept input, or for expiry.
func HoldsRequests(loads checkpoint.Loads, job *functions.Job) bool {
	return HoldsInput(loads) || ReplaysBackup(loads) && HasTTL(job)
}

// HasEnd reports whether a source can tell when it has delivered the records that it had at its start.
func HasEnd(in *functions.Ingress) bool {
	kind, err := in.Connector().Declaration()
	return err == nil && (kind.Loads || kind.Bounded)
}
