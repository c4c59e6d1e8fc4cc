package weir

import (
	"errors"
	"strconv"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/go/internal/coroutine"
)

const (
	// maxCachedBytes limits the estimated memory of suspended runs.
	maxCachedBytes = 8 << 20
	// branchBytes is the estimate for one goroutine. It also limits the number of stacks that a
	// garbage collection scans within one invocation's fuel.
	branchBytes = 8 << 10
	// longRunSteps is the length from which a run is expensive to replay.
	longRunSteps = 16
)

var errActivation = errors.New("the message is not a workflow activation")

// runCache keeps suspended runs, so that an active run need not replay its journal at each step.
// Evicting a run is always safe. Short and long runs have separate LRU lists, so that a burst of
// new runs displaces at most half of the long ones.
type runCache struct {
	call        *Call
	routines    coroutine.Pool
	reply       []byte
	runs        map[runID]*Workflow
	short, long runList

	limit          int // of the estimate; see adapt
	heap, baseHeap int // the live heap when it was last seen, and without suspended runs
}

type runID struct {
	function *function
	key      string
	reader   bool // see abi.Activation.Reader
}

type cacheEntry struct {
	id           runID
	token        uint64 // see abi.Activation
	payloadBytes int    // of all events, which the body may have kept
	bytes        int
	list         *runList
	older, newer *Workflow
}

type runList struct {
	oldest, newest *Workflow
	bytes          int
}

func (l *runList) push(wf *Workflow) {
	if l.newest == nil {
		l.oldest = wf
	} else {
		l.newest.run.newer = wf
	}
	wf.run.list, wf.run.older, l.newest = l, l.newest, wf
	l.bytes += wf.run.bytes
}

func (e *cacheEntry) unlink() {
	if e.list == nil {
		return
	}
	if e.older == nil {
		e.list.oldest = e.newer
	} else {
		e.older.run.newer = e.newer
	}
	if e.newer == nil {
		e.list.newest = e.older
	} else {
		e.newer.run.older = e.older
	}
	e.list.bytes -= e.bytes
	e.list, e.older, e.newer = nil, nil, nil
}

// activateWorkflow is the handler of every workflow.
func activateWorkflow(c *Call, message []byte) error {
	if c.runs == nil {
		c.runs = &runCache{call: c, limit: maxCachedBytes, baseHeap: liveHeap(), runs: map[runID]*Workflow{}}
		warnIfUnpatched(c)
	}
	cache := c.runs.(*runCache)
	if cache.reply = cache.reply[:0]; cap(cache.reply) > maxKeptBuffer {
		cache.reply = nil
	}
	if err := cache.activate(runID{function: c.function, key: c.Key()}, message); err != nil {
		return err
	}
	return c.replyValue(cache.reply)
}

func (c *runCache) activate(id runID, message []byte) error {
	var activation abi.Activation
	events, ok := activation.Parse(message)
	if !ok {
		return errActivation
	}
	id.reader = activation.Reader()
	wf := c.runs[id]
	if wf != nil && (activation.From == 0 || wf.run.token != activation.From) {
		c.evict(wf)
		wf = nil
	}
	var body workflowBody
	if activation.From == 0 {
		if body = workflowBodies[workflowVersion{id.function, activation.Version}]; body == nil {
			return errors.New("version " + strconv.Itoa(int(activation.Version)) + " of the workflow is not registered")
		}
		wf = new(Workflow)
		wf.run.cache, wf.run.id = c, runID{id.function, strings.Clone(id.key), id.reader}
		c.runs[wf.run.id] = wf
	} else if wf == nil {
		c.reply = (&abi.Record{Kind: abi.RecordMiss}).Append(c.reply)
		return nil
	}
	wf.run.token = activation.To
	err := c.advance(wf, events, body)
	if err != nil || wf.run.ended && !id.reader {
		c.evict(wf)
	} else {
		c.keep(wf)
	}
	return err
}

func (c *runCache) advance(wf *Workflow, events []byte, body workflowBody) (err error) {
	before := readRuntimeState(&c.routines)
	defer func() { c.call.edition = registered.edition }()
	setActiveWorkflow(wf)
	var event abi.Record
	for ok := true; len(events) > 0 && err == nil; {
		switch events, ok = event.Parse(events); {
		case !ok:
			err = errActivation
		case event.Kind == abi.RecordQuery:
			err = wf.run.query(&event)
		case wf.run.ended:
		case event.Kind == abi.RecordSetting:
			wf.keepSetting(&event)
		default:
			wf.run.payloadBytes += len(event.Value)
			err = wf.run.turn(&event, wf, body)
		}
	}
	setActiveWorkflow(nil)
	if err == nil {
		err = before.check(&c.routines)
	}
	if err == nil {
		return c.call.err
	}
	return err
}

// keep makes wf the most recently used run, and evicts others to make room for it.
func (c *runCache) keep(wf *Workflow) {
	wf.run.unlink()
	wf.run.bytes = wf.run.payloadBytes + len(wf.run.branches)*branchBytes
	c.adapt()
	for c.short.bytes+c.long.bytes > max(c.limit-wf.run.bytes, 0) {
		if c.short.bytes >= c.long.bytes {
			c.evict(c.short.oldest)
		} else {
			c.evict(c.long.oldest)
		}
	}
	if wf.run.steps < longRunSteps {
		c.short.push(wf)
	} else {
		c.long.push(wf)
	}
}

// adapt corrects the limit after a garbage collection, because the estimate misses what runs allocate.
func (c *runCache) adapt() {
	heap, estimate := liveHeap(), c.short.bytes+c.long.bytes
	if heap == c.heap {
		return
	}
	if c.heap = heap; heap < c.baseHeap || estimate <= branchBytes {
		c.baseHeap = heap
	}
	if heap-c.baseHeap > maxCachedBytes {
		c.limit = estimate / 2
	} else {
		c.limit = min(2*c.limit+branchBytes, maxCachedBytes)
	}
}

func (c *runCache) evict(wf *Workflow) {
	wf.run.unlink()
	delete(c.runs, wf.run.id)
	setActiveWorkflow(wf)
	wf.run.evict()
	setActiveWorkflow(nil)
}

func (c *runCache) close() {
	for _, wf := range c.runs {
		c.evict(wf)
	}
	c.routines.Close()
}

// Close ends the goroutines of suspended workflow runs. The Guest remains usable.
func (g *Guest) Close() {
	if g.call.runs != nil {
		g.call.runs.close()
	}
}
