package window

import (
	"encoding/binary"
	"errors"

	"github.com/weir-run/weir/sdk/abi"
)

// Mark says which firing has caused a message, and what has happened on the message's way. The zero
// value stands for any other cause.
//
// Marks make a downstream window add what it would add if the upstream one had fired once. A preview
// reaches everything but windows. The final result then comes from the on-time firing or, with allowed
// lateness, from a final pass, which reaches nothing but windows. If that could give another value
// than a single firing, the mark gets an Obstacle, and the downstream window refuses the message.
//
// State that a preview has changed can also stop a final result before it reaches the window. So a
// probe repeats that invocation with empty state. It is a pass that only looks for a window to refuse it.
//
// A host calls Decide for each invocation with a mark, and then Follow for each of its ops.
type Mark struct {
	Stage    Stage
	Obstacle Obstacle
	Hops     uint8  // how many more invocations may pass on a Pass, or a mark of edition 1
	From     uint16 // the window function
	By       uint16 // the function that has caused the Obstacle
	Start    int64  // of the window
}

// Stage is the role of a firing. Its values are stored.
type Stage uint8

// Values of Stage.
const (
	Unmarked    Stage = iota
	Repeatable        // edition 1: an on-time firing that a late one may repeat
	Repeated          // edition 1: a firing that may repeat another
	Preview           // the on-time firing will replace it
	PassPreview       // a Pass will replace it
	Pass              // the final pass
	Result            // the on-time firing that replaces previews
	Final             // the window's only firing, or the call of its final callback
)

// Previews reports whether a later firing replaces this one.
func (s Stage) Previews() bool { return s == Preview || s == PassPreview }

// Replaces reports whether a firing may be the last one that functions and workflows get, and may
// follow others.
func (s Stage) Replaces() bool { return s == PassPreview || s == Result }

// Alone reports whether an invocation's state writes may be discarded, so that they must not be
// combined with those of other messages.
func (s Stage) Alone() bool { return s.Previews() || s == Pass }

// Obstacle is the reason why a window cannot add a message. Its values are stored.
type Obstacle uint8

// Values of Obstacle.
const (
	NoObstacle Obstacle = iota
	ByState
	ByService
	ByWorkflow
	ByToken
	ByItself
	ByEdition1
	ByLateness
	ByProbe   // the message belongs to a probe
	ByEnding  // the message reports a final result that has ended on a known way to the window
	ByFailure // the message reports a pass that failed before any way to a window was known
)

// A pass discards the state writes that would end a loop of messages or timers, so it needs limits.
const (
	maxHops = 32
	// maxObstructedHops applies to a pass that only looks for a window to report its Obstacle to.
	maxObstructedHops = 4
)

// ErrEndlessPass is the failure of an invocation that continues a final pass beyond its limit.
var ErrEndlessPass = errors.New("a window's result has passed through 32 invocations, and may be in a loop; send it from the window's Final callback")

// RefusedStart returns the failure of a firing of the window function from that Replaces another, if
// it starts a run that has a different input.
func RefusedStart(from, workflow string) error {
	return errors.New(workflow + " cannot start with this result of " + from + ": the key already has a run with another input, " +
		"such as an earlier firing; start it from the Final callback of " + from + " instead of Fire (see weir help windows)")
}

// MarkOf returns the mark for the fire handler's message. A firing with the timing Cleanup is the pass.
func MarkOf(from uint16, spec *abi.Windows, once bool, f *Firing) Mark {
	m := Mark{Hops: maxHops, From: from, Start: f.Start}
	switch again := spec.Lateness > 0 || f.Timing == Late; {
	case !once && (f.Timing != OnTime || again && spec.Kind == abi.WindowSession): // which can end twice
		m.Stage = Repeated
	case !once && again:
		m.Stage = Repeatable
	case !once:
		return Mark{}
	case f.Timing == Cleanup:
		m.Stage = Pass
	case again:
		m.Stage = PassPreview
	case f.Timing == Early:
		m.Stage = Preview
	case spec.Early > 0:
		m.Stage = Result
	default:
		m.Stage = Final
	}
	return m
}

// Obstructed returns the mark with an obstacle, unless it has one.
func (m Mark) Obstructed(o Obstacle, by uint16) Mark {
	if m.Obstacle == NoObstacle {
		m.Obstacle, m.By, m.Hops = o, by, min(m.Hops, maxObstructedHops)
	}
	return m
}

// Probe returns the mark for a copy of the message, if its Verdict has Probes.
func (m Mark) Probe(by uint16) Mark {
	return Mark{Stage: Pass, Obstacle: ByProbe, Hops: maxObstructedHops, From: m.From, By: by, Start: m.Start}
}

// Route is where an op leads.
type Route uint8

// Values of Route.
const (
	Nowhere    Route = iota // the op has no effect of its own
	ToOutput                // an egress record, a response or a cancellation
	ToFunction              // a handler in a WASM module, other than that for ToWindow
	ToWindow                // the default handler of a window function
	ToWorkflow
	ToService // or to a remote function
)

// RouteOf returns the route of an op. target is that of a message or timer.
func RouteOf(op *abi.Op, target Route) Route {
	switch op.Kind {
	case abi.Send, abi.Later, abi.At:
		return target
	case abi.Request:
		return ToService
	case abi.Stamp, abi.Reply, abi.Respond, abi.Hold: // no client waits for a firing's messages
		return Nowhere
	}
	return ToOutput
}

// Invocation summarizes the successful invocation for a message with a mark.
type Invocation struct {
	Function uint16
	Routes   uint8 // a bit for the Route of each op
	Wrote    bool  // it has changed state
	Tainted  bool  // an earlier Verdict for this function, key and Mark.From had Taints
}

// Verdict is what becomes of an Invocation.
type Verdict struct {
	Mark          // for its ops
	Discards bool // its state writes
	Taints   bool // the function's state now differs from what a single firing would have left
	Probes   bool // such state may have kept this final result from a window
	Ends     bool // with Probes: the invocation has passed nothing on
}

// Decide returns the verdict for an invocation.
func (m Mark) Decide(in Invocation) (v Verdict, err error) {
	feeds := in.Routes&(1<<ToWindow) != 0
	if in.Tainted && (m.Stage == Pass || m.Stage == Result) {
		v.Probes = m.Obstacle == NoObstacle && !feeds
		v.Ends = v.Probes && in.Routes&^(1<<Nowhere|1<<ToOutput) == 0
		m = m.Obstructed(ByState, in.Function)
	}
	switch {
	case m.Stage.Previews():
		v.Discards = m.Obstacle == NoObstacle && in.Routes&^(1<<Nowhere) == 1<<ToWindow
		v.Taints = in.Wrote && !v.Discards && m.Obstacle != ByEdition1 // whose earlier firings changed the state too
	case m.Stage == Pass:
		v.Discards = m.Obstacle != NoObstacle || !feeds
		v.Taints = in.Wrote && v.Discards && m.Obstacle != ByProbe
		if m.Hops == 0 && m.Obstacle == NoObstacle && in.Routes&(1<<ToFunction) != 0 {
			return v, ErrEndlessPass
		}
	}
	if v.Taints {
		m = m.Obstructed(ByState, in.Function)
	}
	v.Mark = m
	return v, nil
}

// Follow returns the mark for the message of an op of function by, and whether to carry out the op. It
// may change the op.
func (m Mark) Follow(op *abi.Op, to Route, by uint16) (next Mark, keep bool) {
	switch {
	case to == Nowhere || to == ToOutput:
		return Mark{}, m.Stage != Pass || op.Kind == abi.Stamp
	case to == ToWindow && m.Stage == Pass:
		m.Stage = Result
		return m, true
	case to == ToWindow:
		return m, !m.Stage.Previews() || m.Obstacle != NoObstacle
	case m.Stage == Pass && (to != ToFunction || m.Hops == 0):
		return m, false
	case m.Stage <= Repeated && m.Hops == 0:
		return Mark{}, true
	case to == ToService && m.Stage == PassPreview:
		m = m.Obstructed(ByService, by)
	case op.Kind != abi.Send && op.Kind != abi.Request && len(op.Topic) > 0 && m.Stage.Alone():
		m = m.Obstructed(ByToken, by)
		if m.Stage == Pass {
			op.Topic = nil // or it would replace a real timer
		}
	}
	m.Hops = max(m.Hops, 1) - 1
	return m, true
}

// Refusal returns why the window function to cannot add a message, given the names for From and By.
func (m Mark) Refusal(from, by, to string) string {
	const others = ", and earlier results on that way may be missing too"
	fix := "send the result from the Final callback of " + from + " instead of Fire"
	why := "an unknown step has acted on an early or late firing"
	switch m.Obstacle {
	case ByState:
		why = by + " has changed its state for a firing that was not final"
	case ByProbe:
		why = by + " has changed its state for a firing that was not final, and would send this value without that state"
	case ByEnding:
		why = "this final value may have stopped at " + by + ", which has acted on a firing that was not final or cannot be repeated"
	case ByFailure:
		why = by + " has failed for an earlier final result, which is missing from the total"
		fix = "correct that total, fix the failure or " + fix
	case ByService:
		why = "it passes through a service call or remote function at " + by + ", which cannot be repeated with the final result" + others
	case ByWorkflow:
		why = "the workflow " + by + " has received a firing that was not final" + others
	case ByToken:
		why = by + " passes it through a timer with a token, which a firing that is not final can replace"
	case ByItself:
		why, fix = "a window cannot wait for its own allowed lateness", "send the result to a separate window function that is registered later"
	case ByEdition1:
		why, fix = "it may have added an earlier firing of the same window in edition 1", "correct that total with this value, and delete this dead letter"
	case ByLateness:
		why, fix = ShortenedLateness, "correct that total, and delete this dead letter"
	}
	return to + " cannot add this result of " + from + " exactly once: " + why + "; " + fix + " (see weir help windows)"
}

// ShortenedLateness explains ByLateness.
const ShortenedLateness = "the window may be incomplete, because a shorter allowed lateness has let an overlapping window expire first"

// Append appends the stored form of the mark, which has its fields in order and little-endian.
func (m Mark) Append(b []byte) []byte {
	le := binary.LittleEndian
	b = append(b, byte(m.Stage), byte(m.Obstacle), m.Hops)
	return le.AppendUint64(le.AppendUint16(le.AppendUint16(b, m.From), m.By), uint64(m.Start))
}

// MarkBytes is the size of a stored mark.
const MarkBytes = 15

// ParseMark decodes the result of Append. It returns the zero Mark for anything else.
func ParseMark(b []byte) Mark {
	if len(b) != MarkBytes || Stage(b[0]) > Final {
		return Mark{}
	}
	le := binary.LittleEndian
	return Mark{Stage(b[0]), Obstacle(b[1]), b[2], le.Uint16(b[3:]), le.Uint16(b[5:]), int64(le.Uint64(b[7:]))}
}

// Lag returns how far the watermark is past a window's last millisecond when the window expires.
func Lag(spec *abi.Windows) int64 { return spec.Delay() + spec.Lateness }

// Overlaps reports whether consecutive windows share panes.
func Overlaps(spec *abi.Windows) bool {
	return spec.Kind != abi.WindowSession && spec.Slide < spec.Size
}

// Last reports whether the window has expired with this firing, so that its final callback is due.
func (f *Firing) Last(spec *abi.Windows) bool {
	return f.Timing == Cleanup || f.Timing == OnTime && spec.Lateness == 0
}
