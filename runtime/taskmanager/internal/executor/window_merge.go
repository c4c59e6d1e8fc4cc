package executor

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// maxMerges limits the merges that one message causes. Only a session that began without a merge
// handler needs more than two, and later messages continue the work.
const maxMerges = 64

var mergeExt = abi.AppendHeader(nil, abi.HeaderHandler, abi.HandlerMerge)

// merge is a call of the merge handler.
type merge struct {
	earlier, later window.Pane
	done           bool
}

// noteBridge arranges to merge the accumulators of the session to which m was added.
func (w *windower) noteBridge(m *functions.Message) {
	if w.executor.scope.Plan.Functions[m.Target].Access(abi.HandlerMerge) == abi.AccessInternal {
		w.bridges = append(w.bridges, functions.Message{
			Target: m.Target, Sender: m.Target, Kind: functions.KindSend, Time: m.Time, Key: m.Key, SenderKey: m.Key, Ext: mergeExt,
		})
	}
}

// mergeSessions combines the accumulators of the sessions that a round has joined. These calls are
// never queued or retried, because a session with several accumulators has the same result.
func (w *windower) mergeSessions(module int) error {
	defer func() { w.bridges, w.merging = w.bridges[:0], nil }()
	b := &w.executor.batches[module]
	for i := range w.bridges {
		m := &w.bridges[i]
		for range maxMerges {
			o := w.openAddress(m, functions.Hash(m.Key))
			earlier, later, ok := o.Unmerged(o.Time(m.Time))
			if !ok || len(earlier.Data)+len(later.Data) > maxPaneBytes {
				break
			}
			w.merging, m.Value = &merge{earlier: earlier, later: later}, window.AppendMerge(m.Value[:0], &earlier, &later)
			b.Reset()
			b.Add(m, functions.Hash(m.Key))
			if err := w.executor.call(module, b); err != nil {
				return err
			}
			if !w.merging.done {
				break
			}
		}
	}
	return nil
}
