package sim

import (
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// ending is what an operator is told of a wish: how the job has ended. 0: nothing new is said.
type ending struct {
	wish  int
	state jobmanager.JobState
}

// tell notes what an operator is told.
func (w *world) tell(wish int, state jobmanager.JobState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.told = ending{wish, state}
}

// atRest checks what an operator was told: the job is finished or canceled, and all that is committed is out. Of a broker
// that is not the run's own, what came is not known at once. Until somebody wishes otherwise the job stays so, whatever
// processes there are, and whichever of them said it: what may come behind it is an entry that commits nothing.
func (w *world) atRest() {
	w.mu.Lock()
	told := w.told
	w.told = ending{}
	w.mu.Unlock()
	if told.wish == 0 || told.wish != w.wishes {
		return
	}
	state, last := told.state, w.manifests.latest
	w.scheduler.note("the job is %s", state)
	w.resting = true
	switch {
	case last == nil, w.options.Broker != nil:
		return
	case state == jobmanager.Finished:
		// Exactly-once output is judged at the end of the run. What a broker has not acknowledged of the rest when a job is
		// canceled is in its last checkpoint, and goes out when it runs again.
		if !w.copied() {
			w.violate("rest", "the job is %s behind manifest %d, and copies are missing", state, last.Number)
		}
		return
	}
	values, err := w.state(last)
	if err != nil {
		w.violate("rest", "manifest %d: %v", last.Number, err)
		return
	}
	counted := map[byte]int{}
	for k, value := range values {
		if int(k.state) < len(w.states) && w.states[k.state].State == "count" && len(value) == 8 {
			counted[k.key[0]] += int(binary.LittleEndian.Uint64(value))
		}
	}
	for i, topic := range []string{workload.Effects, workload.Acks} {
		letter := "cs"[i]
		if n := w.count(topic); n != counted[letter] {
			w.violate("rest", "the job is %s behind manifest %d with %d records in %s, and %d are committed", state, last.Number, n, topic, counted[letter])
		}
	}
}

// owing says that an epoch is committed whose output is not known to be out.
func (w *world) owing() bool {
	m := w.manifests.latest
	return m != nil && slices.ContainsFunc(m.Lanes, func(l checkpoint.Lane) bool { return len(l.Outboxes) > 0 })
}
