package window

import "github.com/weir-run/weir/sdk/abi"

// Forwarding says what another window does with the messages that a firing causes. Its values are
// stored with those messages.
type Forwarding uint8

// Values of Forwarding.
const (
	Final       Forwarding = iota // add them: the window does not fire again
	Repeated                      // add them, although a later firing may repeat the result
	Provisional                   // add them when the window expires, if they are for its final contents
)

// ForwardingOf returns the Forwarding of a firing.
func ForwardingOf(spec *abi.Windows, edition abi.Edition, timing Action) Forwarding {
	switch {
	case edition.CountsFiringsOnce() && (spec.Early > 0 || spec.Lateness > 0):
		return Provisional
	case timing == Early || spec.Lateness > 0:
		return Repeated
	}
	return Final
}

// Sends reports whether an op creates a message, a timer or a service call.
func Sends(op *abi.Op) bool {
	return op.Kind == abi.Send || op.Kind == abi.Request || op.Kind == abi.Later || op.Kind == abi.At
}

// Lag returns how far the watermark is past a window's last millisecond when the window expires.
func Lag(spec *abi.Windows) int64 { return spec.Delay() + spec.Lateness }

// Expiry returns the watermark at which the event-time window with this end expires.
func Expiry(spec *abi.Windows, end int64) int64 { return min(end-1+Lag(spec), abi.EndOfTime) }

// HistoryID names the entry in which a host records the firings of the window with this end. The
// Operator does not use the entry.
func HistoryID(end int64) ID { return ID{Pane: keptBase, Chunk: end} }

// Outgrown returns the former ends of the closed sessions that the last Add has extended, if
// Operator.Provisional is set. Their results are void. A Cleanup timer follows for each end.
func (o *Operator) Outgrown() []int64 { return o.outgrown }

func (o *Operator) noteOutgrown(old, p *Pane) {
	for _, earlier := range []Pane{*old, o.previous(p)} {
		if end := o.end(&earlier); earlier.Exists && earlier.Last < p.Last && o.closed(end) {
			o.outgrown = append(o.outgrown, end)
			o.schedule(Cleanup, earlier.Number, end)
		}
	}
}
