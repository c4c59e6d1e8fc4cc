package sim

import (
	"encoding/json"
	"fmt"
	"slices"
)

// receipt is the output of one stop of a parcel, or of one window firing.
type receipt struct {
	Parcel parcel  `json:",omitzero"`
	Count  int64   `json:",omitempty"` // of the address's receipts; 0 if the function does not count
	Late   bool    `json:",omitempty"` // the parcel missed its window
	Firing *firing `json:",omitempty"`
}

// visit identifies one stop of one parcel.
type visit struct{ id, hop int }

func (p parcel) visit() visit { return visit{p.ID, p.Hop} }

// check returns the name of the check that covers the parcel's current stop.
func (p parcel) check() string {
	switch p.stop() {
	case stopStep:
		return "steps"
	case stopHold, stopComplete, stopReject:
		return "held"
	case stopService, stopBrokenCall:
		return "services"
	case stopRemote, stopBrokenRemote:
		return "remote"
	case stopWorkflow:
		return "workflows"
	case stopDelay:
		return "timers"
	case stopWindow:
		return "windows"
	}
	return "history"
}

// ledger compares the committed output of the parcel workload with its input. It belongs to the
// scheduler's goroutine.
type ledger struct {
	world    *world
	lastID   int
	parcels  []parcel // those that must complete their routes
	rejected []string // records that must become dead letters, and have not yet

	receiptsRead, returnsRead [MaxPartitions]int
	receipts                  map[visit]receipt   // written under world.mu, for clients
	counts                    map[string]int64    // by address
	lastSeq                   map[[2]string]int64 // by sender and remote address
	firings                   []firing
	failedFirings             int
}

func newLedger(w *world) *ledger {
	return &ledger{world: w, receipts: map[visit]receipt{}, counts: map[string]int64{}, lastSeq: map[[2]string]int64{}}
}

// update checks the output that has become visible since the last call.
func (l *ledger) update() {
	read := func(topic string, offsets *[MaxPartitions]int, add func(Record)) {
		for partition, log := range l.world.logs.topics[topic] {
			for ; offsets[partition] < len(log); offsets[partition]++ {
				add(log[offsets[partition]])
			}
		}
	}
	read(receiptsTopic, &l.receiptsRead, l.addReceipt)
	read(returnsTopic, &l.returnsRead, l.addLetter)
}

func (l *ledger) addReceipt(record Record) {
	var r receipt
	if err := json.Unmarshal([]byte(record.Value), &r); err != nil {
		l.world.violate("history", "receipt %v: %v", record, err)
		return
	}
	if r.Firing != nil {
		l.firings = append(l.firings, *r.Firing)
		return
	}
	l.addVisit(r)
	p := r.Parcel
	if l.counts[record.Key]++; r.Count != 0 && r.Count != l.counts[record.Key] {
		l.world.violate(p.check(), "%v is receipt %d of its address", record, l.counts[record.Key])
	}
	if channel := [2]string{p.From, record.Key}; p.stop() == stopRemote {
		if p.Seq <= l.lastSeq[channel] {
			l.world.violate("remote", "%v was overtaken by message %d of its sender", record, l.lastSeq[channel])
		}
		l.lastSeq[channel] = p.Seq
	}
}

func (l *ledger) addVisit(r receipt) {
	p := r.Parcel
	switch _, repeated := l.receipts[p.visit()]; {
	case repeated:
		l.world.violate(p.check(), "%+v took effect twice", p)
	case !slices.ContainsFunc(l.parcels, func(valid parcel) bool { return valid.ID == p.ID }):
		l.world.violate(p.check(), "%+v took effect, but its record was dropped or failed", p)
	case r.Late && !p.mayBeLate():
		l.world.violate("windows", "%+v was on time, but missed its window", p)
	}
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	l.receipts[p.visit()] = r
}

func (l *ledger) addLetter(record Record) {
	if isFiringLetter(record.Value) {
		l.failedFirings++
		return
	}
	if at := slices.Index(l.rejected, record.Value); at >= 0 {
		l.rejected = slices.Delete(l.rejected, at, at+1)
		return
	}
	var p parcel
	if err := json.Unmarshal([]byte(record.Value), &p); err != nil || p.stop() != stopBrokenRemote && p.stop() != stopReject {
		l.world.violate("poison", "dead letter %v is unexpected or repeated", record)
		return
	}
	l.addVisit(receipt{Parcel: p})
}

// missing describes the first result that is still expected. check is "" if there is none.
func (l *ledger) missing() (check, what string) {
	for _, p := range l.parcels {
		for p.Hop = range len(p.Route) {
			if _, ok := l.receipts[p.visit()]; !ok {
				return p.check(), fmt.Sprintf("parcel %d has no receipt for stop %d of route %s", p.ID, p.Hop, p.Route)
			}
		}
	}
	if len(l.rejected) > 0 {
		return "poison", "no dead letter for " + l.rejected[0]
	}
	if l.world.needsRedrive() {
		return "letters", "the letters of failed firings remain open after redrives"
	}
	if what := l.compareWindows(); what != "" {
		return "windows", what
	}
	if what := l.world.compareResponses(); what != "" {
		return "held", what
	}
	return "", ""
}

func (l *ledger) complete() bool {
	check, _ := l.missing()
	return check == ""
}

// judge reports a result that is missing or wrong at the end of a run.
func (l *ledger) judge() {
	if check, what := l.missing(); check != "" {
		l.world.violate(check, "%s", what)
	}
}

// coverage returns the number of receipts by check.
func (l *ledger) coverage() map[string]int {
	n := map[string]int{"sleep": len(l.world.sleep.checked), "letters": l.failedFirings}
	for _, r := range l.receipts {
		n[r.Parcel.check()]++
	}
	return n
}
