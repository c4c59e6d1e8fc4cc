package workflow

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
)

// Read reports that a run's code has decoded the value of an event; see [abi.RecordRead].
type Read struct {
	Event    abi.Record
	Source   string // describes the value, such as `signal "paid"`
	Type     []byte // the description of the type, or empty if the SDK has none
	Echo     []byte // the decoded value, encoded again, or empty
	Rejected bool
}

// ReadChecker is a [Host] that checks how a run decodes some values.
type ReadChecker interface {
	// ChecksReads reports whether the reads of an event's value go to CheckRead.
	ChecksReads(event *abi.Record) bool
	// CheckRead returns an error to pause the run before the turn that has made the read, or to refuse a query.
	CheckRead(*Read) error
}

// Reads is [ReplayFor] that also returns how the code has decoded the journal's values, as far as the
// replay got. It returns none if the SDK does not report them.
func Reads(services Services, run *Run, journal []Entry, guest Guest) ([]Read, error) {
	c, err := replay(cursor{reports: func(*abi.Record) bool { return true }}, services, run, journal, guest)
	return readsOf(c.reads, uint32(len(journal)), func(n uint32) Entry { return journal[n] }), err
}

// appendEvent appends an event to an activation.
func (c *cursor) appendEvent(b []byte, event abi.Record) []byte {
	if c.reports != nil && event.Flags&abi.FlagFailed == 0 && c.reports(&event) {
		event.Flags |= abi.FlagReport
	}
	return event.Append(b)
}

// checkReads passes the reads of the current turn to the host. Those of replayed turns have passed it.
func (m *Machine) checkReads() error {
	if len(m.cursor.reads) == 0 {
		return nil
	}
	return m.showReads(readsOf(m.cursor.reads, m.Run.Entries+1, func(n uint32) Entry {
		if n < m.Run.Entries {
			e, _ := ParseEntry(m.Host.Get(ID{Journal, n})) // the guest has been given this entry
			return e
		}
		e := Entry{Event: m.event}
		if i, open := m.Run.find(m.event.Step); open { // saves the search for an old step
			p := &m.Run.Open[i]
			e.Commands = []Command{{Record: abi.Record{Kind: p.Kind, Step: p.Step, Name: p.Name}}}
		}
		return e
	}))
}

// checkQuery passes the reads of a query's argument to the host.
func (m *Machine) checkQuery(query *abi.Record, reports []abi.Record) error {
	reads := make([]Read, len(reports))
	for i := range reports {
		reads[i] = reportedRead(&reports[i])
		reads[i].Event, reads[i].Source = *query, fmt.Sprintf("query %q", query.Name)
	}
	return m.showReads(reads)
}

func (m *Machine) showReads(reads []Read) error {
	host, ok := m.Host.(ReadChecker)
	for i := 0; ok && i < len(reads); i++ {
		if reads[i].Rejected && slices.ContainsFunc(reads, reads[i].retriedBy) {
			continue
		}
		if err := host.CheckRead(&reads[i]); err != nil {
			return obstacle{err}
		}
	}
	return nil
}

// retriedBy reports whether other has decoded the same value.
func (r *Read) retriedBy(other Read) bool {
	return !other.Rejected && len(other.Type)+len(other.Echo) > 0 && other.Event.Step == r.Event.Step && other.Event.Arrival() == r.Event.Arrival()
}

func reportedRead(report *abi.Record) Read {
	return Read{Type: report.Key, Echo: report.Value, Rejected: report.Flags&abi.FlagFailed != 0}
}

// readsOf finds the event and the step of each report among n entries, of which it reads only the latest
// that it needs.
func readsOf(reports []abi.Record, n uint32, entry func(uint32) Entry) []Read {
	reads, pending := make([]Read, len(reports)), map[uint32][]int{}
	for i, r := range reports {
		reads[i] = reportedRead(&r)
		pending[r.Step] = append(pending[r.Step], i)
	}
	name := func(step uint32, source string) {
		pending[step] = slices.DeleteFunc(pending[step], func(i int) bool {
			reads[i].Source = source
			return reads[i].Event.Kind != 0
		})
		if len(pending[step]) == 0 {
			delete(pending, step)
		}
	}
	for ; n > 0 && len(pending) > 0; n-- {
		e := entry(n - 1)
		for _, i := range pending[e.Event.Step] {
			if e.Event.Kind == abi.RecordStart || e.Event.Step != 0 && e.Event.Arrival() == reports[i].Time {
				reads[i].Event = e.Event
			}
		}
		if e.Event.Kind == abi.RecordStart {
			name(0, "the input")
		}
		for i := range e.Commands {
			if c := &e.Commands[i]; hasResult(c.Kind) && pending[c.Step] != nil {
				name(c.Step, c.source())
			}
		}
	}
	return slices.DeleteFunc(reads, func(r Read) bool { return r.Event.Kind == 0 })
}

// source describes the result of a step.
func (c *Command) source() string {
	switch update, isUpdate := strings.CutPrefix(string(c.Name), abi.UpdatePrefix); {
	case c.Kind == abi.RecordWait && isUpdate:
		return fmt.Sprintf("update %q", update)
	case c.Kind == abi.RecordWait:
		return fmt.Sprintf("signal %q", c.Name)
	case isFetch(&c.Record):
		return fmt.Sprintf("the response of step %d", c.Step)
	}
	return fmt.Sprintf("the result of %.600s (step %d)", c.Name, c.Step)
}
