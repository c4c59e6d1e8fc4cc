package workflows

import (
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/sdk/workflow"
)

// maxFullRuns bounds Driver.fullRuns. Forgetting a run only gives its users a new share.
const maxFullRuns = 256

func (r *run) signal(m *functions.Message, name string, ext []byte) error {
	return r.withinShare(m, len(ext), func(maxCount, maxBytes int) error {
		return r.machine.SignalWithin(name, m.Value, ext, maxCount, maxBytes)
	})
}

// withinShare calls keep with the limits of the inbox, under the rule of package share. A run does not
// store who sent its signals, so users are charged only for those in the reserve.
func (r *run) withinShare(m *functions.Message, extBytes int, keep func(maxCount, maxBytes int) error) error {
	d, id := r.driver, r.hash+uint64(m.Target)
	err := keep(workflow.MaxSignals, workflow.MaxSignalBytes)
	if !errors.Is(err, workflow.ErrFull) {
		if err == nil { // the reserve is empty
			delete(d.fullRuns, id)
		}
		return err
	}
	user, users := functions.UserOf(m.Ext), d.fullRuns[id]
	if share.Exceeded(users[user], workflow.MaxSignalBytes) {
		return err
	}
	job := d.Scope.Plan.Job
	maxCount, maxBytes := share.Capacity(job, workflow.MaxSignals), share.Capacity(job, workflow.MaxSignalBytes)
	if err := keep(int(maxCount), int(maxBytes)); err != nil {
		return err
	}
	if d.fullRuns == nil || len(d.fullRuns) > maxFullRuns {
		d.fullRuns = map[uint64]share.Tally{}
	}
	users.Add(user, share.Weight(len(m.Value)+extBytes, workflow.MaxSignals, workflow.MaxSignalBytes))
	d.fullRuns[id] = users
	return nil
}
