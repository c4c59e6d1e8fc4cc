package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// In runs with redrives, most window firings become dead letters until the faults end. Those that a
// later firing can replace are stored with the checkpoint, and the others only in the topic. Each
// window must give one whole result, however often its redrive is interrupted or repeated.

func isFiringLetter(value string) bool { return strings.HasPrefix(value, `{"start":`) }

// noteLetter keeps the headers of a published record if it is the letter of a firing. The caller
// holds mu.
func (b *logs) noteLetter(r *router.EgressRecord) {
	if string(r.Topic) != returnsTopic || !isFiringLetter(string(r.Value)) {
		return
	}
	record := router.Record{Key: r.Key, Value: r.Value, Time: r.Time}
	for name, value := range router.Headers(r.Ext) {
		record.Headers = append(record.Headers, router.Header{Key: string(name), Value: value})
	}
	b.firings = append(b.firings, jobmanager.ParseLetter(fmt.Sprintf("%s[0]@%d", returnsTopic, len(b.firings)), record))
}

// letters implements jobmanager.Config.Letters. It omits the letters that would always fail again.
func (b *logs) letters(_ context.Context, _ *functions.Job, which jobmanager.Selection) ([]jobmanager.Letter, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(b.firings), func(l jobmanager.Letter) bool {
		return len(which.IDs) > 0 && !slices.Contains(which.IDs, l.ID) || which.Keep != nil && !which.Keep(&l)
	}), nil
}

// permanentLetters returns the number of published letters that are never redriven.
func (w *world) permanentLetters() int64 {
	return int64(w.count(Dead) + len(slices.Concat(w.logs.topics[returnsTopic]...)) - w.ledger.failedFirings)
}

// needsRedrive reports whether the latest checkpoint counts more than those.
func (w *world) needsRedrive() bool {
	if w.ledger.failedFirings == 0 {
		return false
	}
	open := deadletter.Sum(w.manifests.latest.Letters)
	return open.Stored+open.Topic > w.permanentLetters()
}

// redrive redrives the failed firings, if there are any, and reports whether it does.
func (w *world) redrive() bool {
	if !w.needsRedrive() || w.random.IntN(3) == 0 { // the job may have to be resumed first
		return false
	}
	w.wishFor("redrive", func(ctx context.Context, jobs *jobmanager.Manager) error {
		view, _ := jobs.Redrive(ctx, jobName, nil) // repeated until no letter is left
		if view.Late+view.Filtered > 0 {
			w.violate("letters", "the redrive of window firings reports %+v", view)
		}
		return nil
	})
	return true
}

// sendRedrive implements jobmanager.Config.Dispatch. Each letter is a step, because a redrive sends
// them concurrently.
func (p *process) sendRedrive(ctx context.Context, call *router.Call) (router.Answer, error) {
	if err := p.comes(fmt.Sprintf("redrive/%s", call.Key)); err != nil {
		return router.Answer{}, err
	}
	return p.jobs.Call(ctx, call)
}

// judgeLetters compares the last checkpoint's counts of dead letters and late messages with the
// output.
func (w *world) judgeLetters() {
	m := w.manifests.latest
	if got, want := deadletter.Sum(m.Letters), w.permanentLetters(); got.Topic != want || got.Stored != 0 || got.Bytes != 0 {
		w.violate("letters", "manifest %d counts %+v; want %d letters in topics and none stored", m.Number, got, want)
	}
	var late uint64
	for _, r := range w.ledger.receipts {
		if r.Late {
			late++
		}
	}
	if got := m.Totals.Late[windowType]; got != late {
		w.violate("accounting", "manifest %d counts %d late messages; want %d", m.Number, got, late)
	}
}
