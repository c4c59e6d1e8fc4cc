package quotas

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/internal/base/qualified"
)

const (
	// An error names the points of a job if they take 1/namedPart of the quota.
	namedPart = 32
	// It names at most namedPoints of a job, and namedJobs jobs.
	namedPoints, namedJobs = 8, 3
)

// Points describes the restore points of a job.
type Points struct {
	Spare   int64    // bytes of points and kept input that give way if the job grows
	Numbers []uint64 // of all points, oldest first
}

// Excess returns the bytes by which a namespace exceeds its storage quota, or 0.
func (q *Ledger) Excess(namespace string) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if limit := q.table.Limits[namespace].Storage; limit > 0 {
		return max(q.stored[namespace].charged()-limit, 0)
	}
	return 0
}

// CheckGrowth is CheckStorage for bytes that are added to a job's state, to which its points give way.
func (q *Ledger) CheckGrowth(job, namespace string, bytes int64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.checkStorage(namespace, bytes-q.holdingsOf(namespace).points[job].Spare)
}

// spareBytes returns one of so many parts of each job's spare bytes. n may be nil.
func (n *holdings) spareBytes(parts int64) (byJob map[string]int64) {
	if n == nil || n.spare == 0 {
		return nil
	}
	byJob = map[string]int64{}
	for job, p := range n.points {
		if p.Spare > 0 {
			byJob[qualified.Name(job)] = p.Spare / parts
		}
	}
	return byJob
}

// pointsAdvice names the restore points that take a notable part of a quota, and the command that deletes
// them. It returns "" if there are none. n may be nil.
func (n *holdings) pointsAdvice(namespace string, limit int64) string {
	if n == nil {
		return ""
	}
	held := map[string]int64{}
	for job, p := range n.points {
		if bytes := n.jobs[job][RestorePoints] + n.jobs[job][KeptInput]; len(p.Numbers) > 0 && bytes > limit/namedPart {
			held[job] = bytes
		}
	}
	jobs := slices.Sorted(maps.Keys(held))
	slices.SortStableFunc(jobs, func(a, b string) int { return cmp.Compare(held[b], held[a]) })
	var texts []string
	for _, job := range jobs[:min(len(jobs), namedJobs)] {
		all := n.points[job].Numbers
		var numbers []string
		for _, number := range all[:min(len(all), namedPoints)] {
			numbers = append(numbers, strconv.FormatUint(number, 10))
		}
		if len(all) > namedPoints {
			numbers = append(numbers, fmt.Sprintf("and %d more", len(all)-namedPoints))
		}
		texts = append(texts, fmt.Sprintf("the restore points of job %s (%s) hold %.1f MB; "+
			"see what each one frees under OWN in weir restore-points list %[1]s --namespace %[5]s, "+
			"and delete those that you no longer need, as in weir restore-points delete %[1]s %[4]d --namespace %[5]s",
			qualified.Name(job), strings.Join(numbers, ", "), float64(held[job])/1e6, all[0], namespace))
	}
	return strings.Join(texts, "; ")
}
