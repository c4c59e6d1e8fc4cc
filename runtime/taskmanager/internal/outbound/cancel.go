package outbound

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
)

var errCancelled = errors.New("the call was cancelled")

// IsCancel reports whether a Request op cancels calls instead of making one.
func IsCancel(op *abi.Op) bool { return abi.PseudoHeader(op.Ext, abi.HeaderCancel) != nil }

// label identifies the calls that a function cancels together.
type label struct {
	owner        address
	service, tag string
}

// tagIndex finds the pending calls that have a tag. It is derived from the stored calls.
type tagIndex map[label]map[*ticket]bool

func (x tagIndex) add(t *ticket, c *call) {
	tag := abi.PseudoHeader(c.headers, abi.HeaderTag)
	if len(tag) == 0 {
		return
	}
	t.label = &label{address{t.function, string(c.timer.Message.Key)}, c.Service, string(tag)}
	if x[*t.label] == nil {
		x[*t.label] = map[*ticket]bool{}
	}
	x[*t.label][t] = true
}

func (x tagIndex) remove(t *ticket) {
	if t.label == nil {
		return
	}
	delete(x[*t.label], t)
	if len(x[*t.label]) == 0 {
		delete(x, *t.label)
	}
}

// byKey orders tickets, so that simulated runs replay.
func byKey(a, b *ticket) int { return strings.Compare(a.key, b.key) }

// ending is a call that is cancelled, or a stream that cannot continue. Its entry may still be among
// an invocation's writes, so it waits for Settle.
type ending struct {
	ticket *ticket
	cause  error
}

func (d *Dispatcher) cancelTagged(m *functions.Message, op *abi.Op) {
	l := label{address{m.Target, string(m.Key)}, string(op.Target), string(abi.PseudoHeader(op.Ext, abi.HeaderTag))}
	for _, t := range slices.SortedFunc(maps.Keys(d.tags[l]), byKey) {
		d.endings = append(d.endings, ending{t, errCancelled})
	}
	delete(d.tags, l)
}

// Unsettled reports whether Settle has results to queue.
func (d *Dispatcher) Unsettled() bool { return len(d.endings)+len(d.Holds.unreviewed) > 0 }

// Settle queues the results of the calls that this turn has ended, and holds those that must wait.
// Call it after the turn's invocations, so that both are in one epoch.
func (d *Dispatcher) Settle() error {
	for len(d.endings) > 0 {
		e := shift(&d.endings)
		c, err := d.load(e.ticket)
		switch {
		case c == nil:
		case e.cause == errCancelled:
			r := failure(abi.StatusCancelled, errCancelled.Error())
			r.cancelled = true
			err = d.complete(e.ticket, c, r)
		default:
			err = d.breakStream(e.ticket, c, e.cause)
		}
		if err != nil {
			return err
		}
	}
	d.Holds.expirePauses()
	return cmp.Or(d.Holds.Save(), d.Holds.ReviewNew())
}
