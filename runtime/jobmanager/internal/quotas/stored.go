package quotas

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// The kinds of data that a job stores.
const (
	State = iota
	Timers
	Messages
	DeadLetters
	KeptInput
	RestorePoints
	kinds
)

var kindNames = [kinds]string{"state", "timers", "messages", "dead-letters", "kept-input", "restore-points"}

// Stored is a job's stored bytes by kind.
type Stored [kinds]int64

func (s *Stored) total() (bytes int64) {
	for _, n := range s {
		bytes += n
	}
	return bytes
}

// StoredView is one part of what a namespace stores.
type StoredView struct {
	Job   string `json:"job,omitempty" doc:"Name of the job in the namespace. It is absent for modules, which jobs share. The job of a savepoint may be deleted."`
	Kind  string `json:"kind" doc:"state, timers, messages, dead-letters, kept-input, restore-points, savepoints or modules."`
	Bytes int64  `json:"bytes"`
}

// resendPart of a namespace's room must change before its TaskManagers are told.
const resendPart = 64

// holdings is what one namespace stores. A commit updates it in constant time.
type holdings struct {
	total      int64
	sent       int64 // total less credit, at the last sendShares
	credit     int64 // sum over its jobs
	spare      int64 // likewise
	sentSpare  int64
	jobs       map[string]Stored
	points     map[string]Points
	savepoints map[string]int64 // by job
	modules    map[Module]int   // the number of jobs that keep each
}

// Module is a stored module.
type Module struct {
	Digest string
	Bytes  int64
}

// holdingsOf returns what a namespace stores. The caller holds mu.
func (q *Ledger) holdingsOf(namespace string) *holdings {
	if q.stored[namespace] == nil {
		q.stored[namespace] = &holdings{jobs: map[string]Stored{}, points: map[string]Points{}, modules: map[Module]int{}}
	}
	return q.stored[namespace]
}

// storedIn returns the total of a namespace. The caller holds mu.
func (q *Ledger) storedIn(namespace string) int64 {
	if n := q.stored[namespace]; n != nil {
		return n.total
	}
	return 0
}

// charged returns the bytes that take room from tasks. n may be nil.
func (n *holdings) charged() int64 {
	if n == nil {
		return 0
	}
	return n.total - n.credit
}

// Store records what a job stores. The caller must not change modules afterwards.
//
// A replay writes again what the point that undoes its restore still holds. So while it lasts, the job's
// history takes no room, and it has the margin beyond the quota that the first run had.
func (q *Ledger) Store(job, namespace string, s Stored, points Points, modules []Module, replaying bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	h := q.jobs[job]
	if h == nil { // it is deleted
		return
	}
	if before := h.storedIn; before != namespace || !slices.Equal(h.modules, modules) {
		q.unstore(job, h)
		defer q.sendRoom(before)
		h.storedIn, h.modules = namespace, modules
		q.holdingsOf(namespace).countModules(modules, 1)
	}
	n := q.holdingsOf(namespace)
	old := n.jobs[job]
	n.jobs[job], n.total = s, n.total+s.total()-old.total()
	var credit int64
	if replaying {
		credit = s[RestorePoints] + s[KeptInput] + q.table.Limits[namespace].Storage/8
	}
	n.credit, h.credit = n.credit+credit-h.credit, credit
	before := n.points[job]
	n.points[job], n.spare = points, n.spare+points.Spare-before.Spare
	if !slices.Equal(before.Numbers, points.Numbers) && q.table.Limits[namespace].Storage > 0 {
		q.sendShares(namespace)
	}
	q.sendRoom(namespace)
}

// unstore removes a job's data from its namespace. The caller holds mu.
func (q *Ledger) unstore(job string, h *account) {
	if n := q.stored[h.storedIn]; n != nil {
		old := n.jobs[job]
		n.total -= old.total()
		n.credit, h.credit = n.credit-h.credit, 0
		n.spare -= n.points[job].Spare
		delete(n.jobs, job)
		delete(n.points, job)
		n.countModules(h.modules, -1)
	}
}

func (n *holdings) countModules(modules []Module, change int) {
	for _, m := range modules {
		if n.modules[m] == 0 {
			n.total += m.Bytes
		}
		n.modules[m] += change
		if n.modules[m] == 0 {
			n.total -= m.Bytes
			delete(n.modules, m)
		}
	}
}

// StoreSavepoints replaces the sizes of all savepoints, by namespace and job.
func (q *Ledger) StoreSavepoints(all map[string]map[string]int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for namespace := range all {
		q.holdingsOf(namespace)
	}
	for namespace, n := range q.stored {
		for _, bytes := range n.savepoints {
			n.total -= bytes
		}
		n.savepoints = all[namespace]
		for _, bytes := range n.savepoints {
			n.total += bytes
		}
		q.sendRoom(namespace)
	}
}

// sendRoom sends the shares of a namespace if its room has changed enough. The caller holds mu.
func (q *Ledger) sendRoom(namespace string) {
	n, limit := q.stored[namespace], q.table.Limits[namespace].Storage
	if used := n.charged(); n != nil && limit > 0 &&
		max(used-n.sent, n.sent-used, n.spare-n.sentSpare, n.sentSpare-n.spare) > min(distance(limit, used), distance(limit, used-n.spare))/resendPart {
		q.sendShares(namespace)
		q.sendShares(namespace + shadow.Candidate)
	}
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

// LimitsStorage reports whether a namespace has a storage quota.
func (q *Ledger) LimitsStorage(namespace string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.table.Limits[namespace].Storage > 0
}

// CheckStorage refuses a change that adds so many bytes, if they exceed the storage quota.
func (q *Ledger) CheckStorage(namespace string, bytes int64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.checkStorage(namespace, bytes)
}

// ReserveCopy admits a savepoint of a job within the storage quota and the disk budget. measure, if set,
// returns the free space of the checkpoint storage. Call release after the savepoint is written.
func (q *Ledger) ReserveCopy(job, namespace string, measure func() (int64, error)) (release func(), _ error) {
	free := int64(math.MaxInt64)
	if measure != nil {
		if bytes, err := measure(); err == nil { // the write reports a broken disk
			free = bytes
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	n := q.holdingsOf(namespace)
	s := n.jobs[job]
	size := s[State] + s[Timers] + s[Messages] + s[DeadLetters]
	if err := q.checkStorage(namespace, size); err != nil {
		return nil, err
	}
	reserve := wire.DiskReserve(s.total()+n.savepoints[job]+size) + size // the job must still be able to compact
	if needed := q.copying.Load() + size + reserve; needed > free {
		remedy := "free space with weir savepoints delete or weir restore-points delete, or add disk space"
		if q.table.Limits[namespace].Storage > 0 {
			remedy = "the namespace is within its quota, so ask an operator for more disk space"
		}
		return nil, status.Error(status.Exhausted, "disk-used-up", "the installation is out of disk space", fmt.Sprintf(
			"a savepoint of job %s needs %d free bytes, including a reserve for running jobs, and the disk has %d; nothing was changed\n%s", job, needed, max(free, 0), remedy))
	}
	q.copying.Add(size)
	return func() { q.copying.Add(-size) }, nil
}

func (q *Ledger) checkStorage(namespace string, bytes int64) error {
	limit, used := q.table.Limits[namespace].Storage, q.storedIn(namespace)
	if limit == 0 || used+bytes <= limit {
		return nil
	}
	text := fmt.Sprintf("namespace %s may store %d bytes, and would store at least %d; nothing was changed\ndelete data or raise the quota: see weir quota %[1]s", namespace, limit, used+bytes)
	if advice := q.stored[namespace].pointsAdvice(namespace, limit); advice != "" {
		text += "; " + advice
	}
	return status.Error(status.Exhausted, "quota-exceeded", "namespace quota exceeded", text)
}

// parts returns the parts that are not empty, the largest first. n may be nil.
func (n *holdings) parts() (all []StoredView) {
	if n == nil {
		return nil
	}
	add := func(job, kind string, bytes int64) {
		if bytes > 0 {
			all = append(all, StoredView{qualified.Name(job), kind, bytes})
		}
	}
	for job, s := range n.jobs {
		for kind, bytes := range s {
			add(job, kindNames[kind], bytes)
		}
	}
	for job, bytes := range n.savepoints {
		add(job, "savepoints", bytes)
	}
	var modules int64
	for m := range n.modules {
		modules += m.Bytes
	}
	add("", "modules", modules)
	slices.SortFunc(all, func(a, b StoredView) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Job, b.Job), cmp.Compare(a.Kind, b.Kind))
	})
	return all
}
