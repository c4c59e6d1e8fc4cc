package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The ordered workload checks that a job without late messages, whose functions are all ordered or
// stateless, has the output of a sequential model:
//
//	postings ─┬───────────▶ book ─▶ runner ─▶ digest
//	          └─▶ runner ─▶
//
// Books and the digest are ordered, and number what they receive. Many postings have the same time.
const (
	postingsTopic = "sim-postings"
	pagesTopic    = "sim-pages"

	runnerType = "sim/runner"
	bookType   = "sim/book"
	digestType = "sim/digest"
	urgent     = "urgent" // the handler of a book that has priority

	bookKeys     = 3
	maxTimerLead = 9 // milliseconds
)

// What a book does with a posting, after it has written it down and sent it to the digest.
const (
	doNothing = iota
	setTimer  // without a token
	resetTimer
	cancelTimer
	sendToItself // a resetTimer
	postingActions
)

type posting struct {
	time       int64
	id         int
	action     int
	lead       int64 // of its timer
	target     int   // the book to which a runner takes it, or -1 for the digest
	urgent     bool
	stallUntil int64 // wall clock; until then, its book fails
}

func (p posting) String() string {
	return fmt.Sprint(p.time, p.id, p.action, p.lead, p.target, p.urgent, p.stallUntil)
}

func parsePosting(text string) (p posting, err error) {
	_, err = fmt.Sscan(text, &p.time, &p.id, &p.action, &p.lead, &p.target, &p.urgent, &p.stallUntil)
	return p, err
}

// timer returns the posting that the timer of p delivers.
func (p posting) timer() posting { return posting{time: p.time + p.lead, id: -p.id} }

// page is what an ordered function writes for its nth message.
func page(function, key string, n, watermark int64, p posting) string {
	return fmt.Sprintf("%s/%s #%03d: %d at %d, watermark %d", function, key, n, p.id, p.time, watermark)
}

func orderedOperation() operation {
	return operation{
		name: "postings", percent: 12, times: [2]int{3, 10}, do: always((*world).producePostings), offline: true, ownModel: true,
		excludes: []string{"orders", "samples", "parcels", "latest", "restores", "older"},
		prepare:  (*plan).prepareSamples, functions: (*world).bookFunctions, configure: (*world).addPostings, calm: (*world).closeBooks,
		complete: func(w *world) bool { return len(w.pages()) >= len(w.books.pages()) }, judge: (*world).judgePages,
		paths: []string{"retry of an ordered message", "timer of an ordered function"},
	}
}

func (w *world) bookFunctions() runtimetest.Module {
	ordered := func(priority ...string) *functions.EventTimeSpec {
		return &functions.EventTimeSpec{Ordered: &functions.OrderSpec{Priority: priority}}
	}
	return runtimetest.Module{
		{Type: runnerType, Run: carry},
		{Type: bookType, States: []string{"count"}, EventTime: ordered(urgent), Handlers: []functions.HandlerSpec{{Name: urgent, Access: "write"}}, Run: w.keepBook},
		{Type: digestType, States: []string{"count"}, EventTime: ordered(), Run: w.keepBook},
	}
}

func carry(c *runtimetest.Call) error {
	p, err := parsePosting(string(c.Value))
	switch {
	case p.target < 0:
		c.Send(digestType, sampleKey(0), c.Value)
	case p.urgent:
		c.Send(bookType+"#"+urgent, sampleKey(p.target), c.Value)
	default:
		c.Send(bookType, sampleKey(p.target), c.Value)
	}
	return err
}

func (w *world) keepBook(c *runtimetest.Call) error {
	p, err := parsePosting(string(c.Value))
	if err != nil {
		return err
	}
	if c.Now < p.stallUntil {
		w.reach("retry of an ordered message")
		return errOrdered
	}
	if p.id < 0 {
		w.reach("timer of an ordered function")
	}
	n := c.Int(0) + 1
	c.SetInt(0, n)
	c.Put(pagesTopic, c.Key, []byte(page(c.Function, c.Key, n, c.Watermark(), p)))
	if c.Function == digestType {
		return nil
	}
	c.Send(runnerType, sampleKey(int(n%2)), []byte(posting{time: p.time, id: p.id, target: -1}.String()))
	switch timer := p.timer(); p.action {
	case setTimer:
		c.SendAt(bookType, c.Key, []byte(timer.String()), timer.time, "")
	case resetTimer:
		c.SendAt(bookType, c.Key, []byte(timer.String()), timer.time, "t")
	case cancelTimer:
		c.Cancel("t")
	case sendToItself:
		p.action = resetTimer
		c.Send(bookType, c.Key, []byte(p.String()))
	}
	return nil
}

func (w *world) addPostings(job *functions.Job) {
	w.addTimedInput(job, postingsTopic, pagesTopic, runnerType, bookType)
}

// bookModel is the model of the ordered workload.
type bookModel struct {
	clocks   [MaxPartitions]int64
	produced int
	inputs   map[string][]delivery // by book
}

// delivery is a posting with what breaks its ties, in order of significance.
type delivery struct {
	posting
	ties []string
}

func (d delivery) compare(other delivery) int {
	return cmp.Or(cmp.Compare(d.time, other.time), slices.Compare(d.ties, other.ties))
}

// producePostings writes up to 3 postings to each partition. The partitions' clocks drift apart.
func (w *world) producePostings() {
	b, r := &w.books, w.random
	if b.inputs == nil {
		b.inputs = map[string][]delivery{}
	}
	for partition := range w.plan.partitions {
		for range r.IntN(4) {
			b.clocks[partition] += 4 * r.Int64N(2)
			b.produced++
			key, p := sampleKey(r.IntN(bookKeys)), posting{
				time: b.clocks[partition] + 4*r.Int64N(outOfOrderness/4+1), id: b.produced, action: r.IntN(postingActions),
				lead: r.Int64N(maxTimerLead + 1), target: r.IntN(bookKeys), urgent: r.IntN(4) == 0,
			}
			if r.IntN(8) == 0 {
				p.stallUntil = time.Now().UnixMilli() + r.Int64N(maxDelayMillis)
			}
			position, priority := fmt.Sprintf("%02d/%04d", partition, p.id), "2"
			if p.urgent {
				priority = "1"
			}
			b.inputs[key] = append(b.inputs[key], delivery{p, []string{"2", "a record", position}})
			b.inputs[sampleKey(p.target)] = append(b.inputs[sampleKey(p.target)], delivery{p, []string{priority, "runner " + key, position}})
			w.producePosting(partition, key, p)
		}
	}
}

// closeBooks moves every partition's watermark past all postings and timers.
func (w *world) closeBooks() {
	for partition := range w.plan.partitions {
		w.producePosting(partition, sampleKey(0), posting{time: slices.Max(w.books.clocks[:]) + 2*outOfOrderness + maxTimerLead + 1})
	}
}

func (w *world) producePosting(partition int, key string, p posting) {
	w.scheduler.note("posting for %s in partition %d: %s", key, partition, p)
	w.logs.produceTo(postingsTopic, partition, Record{key, p.String()})
}

// pages returns the expected output. It runs one book after the other, and then the digest.
func (b *bookModel) pages() (pages []string) {
	var digest []delivery
	for _, key := range slices.Sorted(maps.Keys(b.inputs)) {
		pending, n := slices.Clone(b.inputs[key]), int64(0)
		for len(pending) > 0 {
			slices.SortStableFunc(pending, delivery.compare)
			p := pending[0].posting
			pending, n = pending[1:], n+1
			watermark := p.time - 1
			if p.id < 0 {
				watermark = p.time
			}
			pages = append(pages, page(bookType, key, n, watermark, p))
			digest = append(digest, delivery{p, []string{strconv.Itoa(int(n % 2)), key}})
			if p.action == resetTimer || p.action == cancelTimer {
				pending = slices.DeleteFunc(pending, func(d delivery) bool { return slices.Equal(d.ties, []string{"timer", "t"}) })
			}
			switch p.action {
			case setTimer:
				pending = append(pending, delivery{p.timer(), []string{"timer"}})
			case resetTimer:
				pending = append(pending, delivery{p.timer(), []string{"timer", "t"}})
			case sendToItself:
				p.action = resetTimer
				pending = append(pending, delivery{posting: p})
			}
		}
	}
	slices.SortStableFunc(digest, delivery.compare)
	for i, d := range digest {
		pages = append(pages, page(digestType, sampleKey(0), int64(i+1), d.time-1, d.posting))
	}
	return pages
}

func (w *world) pages() (pages []string) {
	for _, r := range slices.Concat(w.logs.topics[pagesTopic]...) {
		pages = append(pages, r.Value)
	}
	slices.Sort(pages)
	return pages
}

func (w *world) judgePages() {
	got, want := w.pages(), w.books.pages()
	for i := range max(len(got), len(want)) {
		if i >= min(len(got), len(want)) || got[i] != want[i] {
			w.violate("order", "the output continues with %q, but the model with %q", got[i:min(i+3, len(got))], want[i:min(i+3, len(want))])
			return
		}
	}
}
