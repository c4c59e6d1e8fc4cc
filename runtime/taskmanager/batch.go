package taskmanager

import (
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

const (
	// scanMessages bounds how far one turn looks for messages of several modules.
	scanMessages = 4 * batch.MaxMessages
	// manyEffects is more than a usual group has. The memory of so many is not kept: a guest may return some 700 000.
	manyEffects = 16 * batch.MaxMessages
)

// invocation is a batch with everything that lives from prepare to apply.
type invocation struct {
	batch.Batch
	entries  []statestore.Entry // the states that were read, group by group
	states   int                // total size of their values
	renewals renewals
	encoder  abi.Batch
	result   abi.Result
	run      [batch.MaxMessages]abi.Single // scratch for applyRun
}

// process runs at most one full batch per module: timers first, then what the mailbox has.
func (t *task) process() error {
	if err := t.overrun(); err != nil || t.held() {
		return err
	}
	t.resetBatches()
	if err := t.sendDue(); err != nil {
		return err
	}
	t.scope.Worked = t.queue.Release(t.scope.Steady) || t.scope.Worked
	if err := t.readAheadOfMailbox(); err != nil {
		return err
	}
	if err := t.collect(); err != nil {
		return err
	}
	if err := t.callAll(); err != nil {
		return err
	}
	if err := t.serveReads(); err != nil {
		return err
	}
	t.queue.Recycle()
	t.timerBytes.recycle()
	return nil
}

// mostOutput is how much output may wait for an epoch or a broker before no message is run any more: above what holds ingresses and calls back. Those that wait on disk, or
// that functions send one another for ever, would else fill the memory with it.
const mostOutput = 2 * callLimit

// held tells that no message is to be run.
func (t *task) held() bool {
	return t.spill.Stalled() || t.account.InvocationsPaused() || t.output.RecordBytes() > mostOutput
}

func (t *task) resetBatches() {
	t.share = 0
	for i := range t.batches {
		t.batches[i].Reset()
	}
}

// callAll runs the batch of every module that has one.
func (t *task) callAll() error {
	for i := range t.batches {
		if t.batches[i].Len == 0 {
			continue
		}
		if err := t.callModule(i); err != nil {
			return err
		}
	}
	return nil
}

// callModule runs the batch of one module, to the last message.
func (t *task) callModule(i int) error {
	t.scope.Worked = true
	b := &t.batches[i]
	var err error
	switch {
	case b.Isolated:
		t.callAlone(b)
	case t.meter.WantsSplit(&b.Batch):
		err = t.callApart(i, b)
	default:
		err = t.call(i, b)
	}
	if err != nil {
		return err
	}
	return t.settleLeftovers(i)
}

// collect takes messages off the mailbox until a batch is full.
func (t *task) collect() error {
	var m functions.Message
	for range scanMessages {
		ok, err := t.queue.Next(&m)
		if err != nil || !ok {
			return err
		}
		if int(m.Target) >= len(t.scope.Plan.Functions) {
			return fmt.Errorf("message for function id %d, but version %d of the job has %d functions", m.Target, t.scope.Plan.Version, len(t.scope.Plan.Functions))
		}
		function := &t.scope.Plan.Functions[m.Target]
		if m.Kind != functions.KindIngress && (m.Kind != functions.KindRead || len(m.Value) == 0) {
			t.scope.Expose()
		}
		if m.Kind == functions.KindRead || m.Kind == functions.KindChange {
			t.reads = append(t.reads, m)
			t.scope.Worked = true
			continue
		}
		if t.queue.ParkIfBlocked(&m) {
			t.scope.Worked = true
			continue
		}
		if refused := function.Rejects(&m); refused != "" {
			t.scope.Worked = true
			if err := t.fail(&m, refused); err != nil {
				return err
			}
			continue
		}
		b := &t.batches[function.Module]
		if m.Kind == functions.KindRequest {
			done, err := t.repeated(b, &m)
			if err != nil {
				return err
			}
			if done {
				t.scope.Worked = true
				continue
			}
			b.Isolated = b.Isolated || functions.Ext(m.Ext, functions.TagAlone) != nil
		}
		b.Add(&m, functions.Hash(m.Key))
		if b.Full() {
			return nil
		}
	}
	return nil
}

// call makes one guest call and applies its effects. What could not be applied is left in leftovers, to be run one by one.
func (t *task) call(module int, b *invocation) error {
	if err := t.readStates(b); err != nil {
		return err
	}
	if b.states > partBytes && b.NumGroups > 1 || t.scope.Plan.HasOperatorLists && t.sharesLists(b) {
		return t.callParts(module, b)
	}
	if cause := t.encode(b); cause != "" {
		t.share = 0
		return t.refuse(b, cause)
	}
	if t.tracer != nil {
		t.tracer.Begin(&b.Batch)
		defer t.tracer.End()
	}
	t.scope.Stats.Invocations.Add(uint64(b.Len))
	t.sequence++
	invoker, err := t.invoker(module)
	if err != nil {
		return err
	}
	var out []byte
	if t.scope.Plan.HasCollections {
		out, err = t.callWithMaps(module, b, invoker)
	} else {
		out, err = invoker.Call(b.encoder.Bytes(), t.scope.Now, t.seed())
	}
	var spent int64
	if guest, ok := invoker.(metered); ok {
		spent = guest.Fuel()
		t.scope.Stats.Fuel.Add(uint64(spent))
		t.account.Charge(quota.Fuel, spent)
	}
	t.share = spent / int64(b.Len)
	t.tracer.SetFuel(t.share)
	if t.meter != nil {
		t.meter.Called(module, &b.Batch, spent)
	}
	if t.maps.err != nil {
		return t.maps.err
	}
	if err == nil {
		err = b.result.Open(out, b.NumGroups, b.encoder.Counts())
	}
	if err != nil {
		return t.discard(module, b, err)
	}
	if t.scope.Plan.HasCollections && t.maps.full && b.Len > 1 {
		t.leaveAll(b)
		return nil
	}
	if t.scope.Plan.HasCollections {
		t.maps.resolve()
	}
	t.writes, t.named = t.writes[:0], named{}
	t.timers.Recycle()
	if err := t.applyAll(b); err != nil {
		return err
	}
	if cap(t.effects) > manyEffects {
		t.effects = nil
	}
	t.scope.Changed()
	if t.maps.err != nil {
		return t.maps.err
	}
	return t.state.Write(t.writes)
}

// discard replaces an instance that trapped, and gives up its batch.
func (t *task) discard(module int, b *invocation, cause error) error {
	t.invokers[module].Close()
	t.invokers[module] = nil
	if _, err := t.invoker(module); err != nil {
		return fmt.Errorf("replace an instance that failed (%w): %w", cause, err)
	}
	return t.refuse(b, cause.Error())
}

func (t *task) leaveAll(b *invocation) {
	for i := range b.NumGroups {
		t.leave(b, b.Groups[i].First)
	}
}

// leave puts a message and those behind it in its group aside, to be run one by one.
func (t *task) leave(b *invocation, first int16) {
	for i := first; i >= 0; i = b.Next[i] {
		t.tracer.Failed(&b.Messages[i], "another message of the batch failed: this one runs again alone")
		t.leftovers = append(t.leftovers, b.Messages[i])
	}
}

// settleLeftovers runs messages one by one, so that only the one that fails is failed.
func (t *task) settleLeftovers(module int) error {
	b := &t.batches[module]
	for i := 0; i < len(t.leftovers); i++ {
		m := t.leftovers[i]
		if t.queue.ParkIfBlocked(&m) {
			continue
		}
		b.Reset()
		b.Add(&m, functions.Hash(m.Key))
		if err := t.call(module, b); err != nil {
			return err
		}
	}
	clear(t.leftovers)
	t.leftovers = t.leftovers[:0]
	return nil
}

// extend appends an element, which is whatever stood there, to be written in place.
func extend[T any](list *[]T) *T {
	n := len(*list)
	if n == cap(*list) {
		*list = slices.Grow(*list, 1)
	}
	*list = (*list)[:n+1]
	return &(*list)[n]
}

// readStates reads the states of every group in one go. Those of one function in a row are named state by state, which takes a hundredth of the instructions off BenchmarkEngine.
func (t *task) readStates(b *invocation) error {
	b.entries = b.entries[:0]
	for groups := b.Groups[:b.NumGroups]; len(groups) > 0; {
		n := alike(groups)
		reads, from := t.scope.Plan.Functions[groups[0].Target].Reads, len(b.entries)
		b.entries = slices.Grow(b.entries, n*len(reads))[:from+n*len(reads)]
		for i, id := range reads {
			b.name(b.entries[from+i:], len(reads), groups[:n], id, t.scope.Groups)
		}
		groups = groups[n:]
	}
	err := t.state.Read(t.scope.Now, b.entries)
	b.states = valueBytes(b.entries)
	return err
}

// alike is how many groups from the first on are of its function.
func alike(groups []batch.Group) (n int) {
	for n < len(groups) && groups[n].Target == groups[0].Target {
		n++
	}
	return n
}

// name makes every step-th entry that of a state of one of the groups.
func (b *invocation) name(entries []statestore.Entry, step int, groups []batch.Group, state uint16, keyGroups int) {
	for i := range groups {
		g, e := &groups[i], &entries[i*step]
		e.Group, e.State, e.Hash, e.Key = functions.GroupOf(g.Hash, keyGroups), state, g.Hash, b.First(g).Key
	}
}

// encode writes the batch for the guest, or says why it cannot have it.
func (t *task) encode(b *invocation) (refused string) {
	if size := b.states + b.Bytes; size > maxCallBytes {
		return b.oversized(size)
	}
	b.renewals.list = b.renewals.list[:0]
	if t.scope.Plan.Renews {
		t.findRenewals(b)
	}
	b.encoder.Reset(t.scope.Now, t.seed())
	entries := b.entries
	for i := 0; i < b.NumGroups; i++ {
		g := &b.Groups[i]
		function := &t.scope.Plan.Functions[g.Target]
		if n := t.encodeSingles(b, function, b.Groups[i:b.NumGroups], entries); n > 0 {
			i, entries = i+n-1, entries[n*len(function.Reads):]
			continue
		}
		states := entries
		entries = entries[len(function.Reads):]
		b.encoder.Group(function.Index, b.First(g).Key)
		for state := range function.Inline {
			b.encoder.State(states[state].Value, states[state].Present)
		}
		for at := g.First; at >= 0; at = b.Next[at] {
			if !t.encodeMessage(b, &b.Messages[at]) {
				return longType
			}
		}
	}
	if size := b.encoder.Len(); size > maxCallBytes { // with headers and the keys of senders
		return b.oversized(size)
	}
	return ""
}

// oversized says why a call of that size is not made.
func (b *invocation) oversized(size int) string {
	return fmt.Sprintf("the call would have %d bytes, of which %d are states of this key; the limit is %d", size, b.states, maxCallBytes)
}

// encodeMessage adds a message to the batch for the guest, unless the name of its type is longer than the ABI has room for.
func (t *task) encodeMessage(b *invocation, m *functions.Message) bool {
	var message abi.Message
	t.convert(m, &message)
	if message.Type = functions.Ext(m.Ext, functions.TagType); len(message.Type) > math.MaxUint16 {
		return false
	}
	b.encoder.Message(&message)
	return true
}

// convert gives a message its id, and fills all that a guest gets of it but its type: field by field, as in add.
func (t *task) convert(m *functions.Message, to *abi.Message) {
	t.sequence++
	to.Kind, to.Time, to.ID, to.SenderType = uint8(m.Kind), m.Time, t.sequence, nil
	to.SenderKey, to.Value, to.Ext = m.SenderKey, m.Value, m.Ext
	if m.Sender != functions.NoSender {
		to.SenderType = t.scope.Plan.Functions[m.Sender].NameBytes
	}
}

// seed makes random numbers differ between batches; it travels with the batch, so a guest stays deterministic.
func (t *task) seed() uint64 {
	x := t.worker.seed + uint64(t.scope.ID)<<48 + t.sequence
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// repeated answers a request whose Idempotency-Key has an answer already, and puts one aside whose first is in this batch.
func (t *task) repeated(b *invocation, m *functions.Message) (bool, error) {
	key := functions.Ext(m.Ext, functions.TagIdempotency)
	if key == nil {
		return false, nil
	}
	for i := range b.Len {
		if b.Messages[i].Target == m.Target && string(b.Messages[i].Key) == string(m.Key) && string(functions.Ext(b.Messages[i].Ext, functions.TagIdempotency)) == string(key) {
			t.queue.Append(m)
			return true, nil
		}
	}
	answer, err := t.state.Answer(m, key)
	if err != nil || answer.Status == 0 {
		return false, err
	}
	if keyed.Redriven(m) && answer.Problem != nil {
		return false, nil // its first run was dead-lettered, and this is its redrive
	}
	answer.Replayed = true
	t.output.Reply(m, answer)
	return true, nil
}
