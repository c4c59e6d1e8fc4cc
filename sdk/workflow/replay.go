package workflow

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/weir-run/weir/sdk/abi"
)

const (
	// An activation replays at most this many events, and ends after this many bytes. Each
	// activation has its own fuel, so the length of a journal cannot exhaust it.
	replayEvents, replayBytes = 64, 32 << 10
	// maxMisses limits the restarts of one replay. Each growth of a guest's output buffer causes one.
	maxMisses = 20
)

var (
	errMiss  = errors.New("the module does not keep the suspended run between calls")
	errReply = errors.New("the module's reply is not a valid list of workflow commands")
)

// Guest runs one activation. The reply is valid until the next call, which may follow an error.
type Guest func(activation []byte) (reply []byte, err error)

// Divergence reports that a workflow's code does not repeat its journal.
type Divergence struct {
	Step          uint32
	Recorded, Got string

	inBody bool   // of a request
	moved  string // see edits
}

func (d *Divergence) Error() string {
	text := fmt.Sprintf("diverged at step %d: the journal has [%s], but the code has [%s]", d.Step, d.Recorded, d.Got)
	if d.inBody {
		text += "; to allow another body, set replayIgnoresBody: true on the service"
	}
	return text + d.moved
}

// cursor tracks how much of a journal the guest has seen.
type cursor struct {
	position uint32 // entries
	steps    uint32 // the last step in those entries; only during a replay
	token    uint64
	settings []abi.Record // first read since the last committed turn
	edits    edits

	exact   bool                         // see ReplayExactly
	reports func(event *abi.Record) bool // selects the events that get abi.FlagReport; may be nil
	reads   []abi.Record                 // the reports so far

	next     uint64       // the token after the activation in progress
	sent     []Entry      // the entries in that activation
	commands []abi.Record // scratch for turn
	draws    uint32       // of that turn
	claims   []abi.Record // the reclaims of that turn
	afterCut []abi.Record // the commands that the code has made in place of recordCut
}

// activate appends an activation with up to n entries, and reports whether it has room for more.
func (c *cursor) activate(b []byte, run *Run, to uint64, n int, entry func(uint32) (Entry, error)) (_ []byte, room bool, _ error) {
	c.next, c.sent = to, c.sent[:0]
	b = (&abi.Activation{From: c.token, To: to, Version: run.Version}).Append(b)
	if c.token == 0 {
		for i := range run.Settings {
			b = run.Settings[i].Append(b)
		}
	}
	for at, limit := c.position, len(b)+replayBytes; len(c.sent) < n && len(b) < limit; at++ {
		if at == run.Entries {
			return b, true, nil
		}
		e, err := entry(at)
		if err != nil {
			return b, false, fmt.Errorf("journal entry %d: %w", at, err)
		}
		e.Event.Flags |= abi.FlagReplayed
		b, c.sent = c.appendEvent(b, e.Event), append(c.sent, e)
	}
	return b, false, nil
}

// turn reads the commands of one event into c.commands.
func (c *cursor) turn(reply []byte) (rest []byte, err error) {
	c.commands, c.claims = c.commands[:0], nil
	for {
		var r abi.Record
		var ok bool
		switch reply, ok = r.Parse(reply); {
		case !ok:
			return nil, errReply
		case r.Kind == abi.RecordYield:
			c.draws = r.Step
			return reply, nil
		case r.Kind == abi.RecordMiss:
			return nil, errMiss
		case r.Kind == abi.RecordReclaim:
			c.claims = append(c.claims, r)
		case r.Kind == abi.RecordRead:
			r.Parse(r.Append(nil)) // a copy, which outlives the reply
			c.reads = append(c.reads, r)
		case r.Kind == abi.RecordSetting:
			r.Parse(r.Append(nil)) // a copy, which outlives the reply
			c.settings = append(c.settings, r)
		default:
			c.commands = append(c.commands, r)
		}
	}
}

// verify compares a reply with the entries that were sent, and returns the rest of it.
func (c *cursor) verify(reply []byte, services Services) (rest []byte, err error) {
	for i := range c.sent {
		if reply, err = c.turn(reply); err != nil {
			return nil, err
		}
		recorded, got, first := c.sent[i].Commands, c.commands, c.steps+1
		for ; len(recorded)+len(got) > 0; recorded, got = recorded[1:], got[1:] {
			if len(recorded) > 0 && recorded[0].Kind == recordCut {
				for _, r := range got {
					r.Parse(r.Append(nil)) // a copy, which outlives the reply
					c.afterCut = append(c.afterCut, r)
				}
				break
			}
			if len(recorded) == 0 || len(got) == 0 {
				return nil, c.divergence(recorded, got)
			}
			if ok, err := c.edits.accept(&recorded[0], &got[0], services); err != nil {
				return nil, err
			} else if !ok {
				return nil, c.divergence(recorded, got)
			}
			if c.exact {
				if what := recorded[0].sentOtherwise(&got[0], services); what != "" {
					return nil, &Divergence{Step: got[0].Step, Recorded: recorded[0].String(), Got: "that request with " + what}
				}
			}
			c.steps = max(c.steps, got[0].Step)
		}
		if cut := len(recorded) > 0; c.exact && !cut && c.draws != c.sent[i].Draws {
			return nil, &Divergence{Step: first, Recorded: "one number of random values and UUIDs", Got: "another"}
		}
		c.position++
	}
	c.token = c.next
	return reply, nil
}

func (c *cursor) divergence(recorded []Command, got []abi.Record) *Divergence {
	const nothing = "wait for an earlier step"
	d := &Divergence{Step: c.steps + 1, Recorded: nothing, Got: nothing}
	switch {
	case len(recorded) > 0 && len(got) > 0:
		d.Recorded, d.Got = contrast(recorded[0], &got[0])
		d.inBody = !c.exact && recorded[0].sameEndpoint(&got[0]) && !bytes.Equal(recorded[0].Value, got[0].Value)
	case len(recorded) > 0:
		d.Recorded = recorded[0].String()
	case len(got) > 0:
		d.Got = summarize(&got[0]).String()
	}
	return d
}

// Replay runs a journal through a guest, without effects. It returns a [*Divergence] if the guest
// fails or makes other commands.
func Replay(run *Run, journal []Entry, guest Guest) error { return ReplayFor(nil, run, journal, guest) }

// ReplayFor is [Replay] with the settings of a job's services.
func ReplayFor(services Services, run *Run, journal []Entry, guest Guest) error {
	_, err := replay(cursor{}, services, run, journal, guest)
	return err
}

func replay(start cursor, services Services, run *Run, journal []Entry, guest Guest) (cursor, error) {
	c := start
	head := Run{Version: run.Version, Settings: run.Settings, Entries: uint32(len(journal))}
	entry := func(n uint32) (Entry, error) { return journal[n], nil }
	for n, misses, token := replayEvents, 0, uint64(1); c.position < head.Entries; token++ {
		activation, _, err := c.activate(nil, &head, token, n, entry)
		if err != nil {
			return c, err
		}
		reply, err := guest(activation)
		if err != nil && len(c.sent) > 1 { // the events may only need more fuel
			c, n = start, 1
			continue
		}
		if err != nil {
			d := c.divergence(c.sent[0].Commands, nil)
			d.Got = "error: " + prefix(err.Error(), maxCauseBytes)
			return c, d
		}
		if _, err = c.verify(reply, services); errors.Is(err, errMiss) && misses < maxMisses {
			c, misses = start, misses+1
		} else if err != nil {
			return c, err
		}
	}
	return c, nil
}

// Invoke returns the Guest for one key of a function. call runs an encoded batch.
func Invoke(call func(batch []byte) ([]byte, error), function uint16, key []byte, now int64) Guest {
	var b abi.Batch
	return func(activation []byte) ([]byte, error) {
		b.Reset(now, uint64(now))
		b.Group(function, key)
		b.Message(&abi.Message{Kind: abi.KindRequest, Time: now, Value: activation})
		out, err := call(b.Bytes())
		if err != nil {
			return nil, err
		}
		var result abi.Result
		if err := result.Open(out, 1, b.Counts()); err != nil {
			return nil, err
		}
		return NextReply(&result)
	}
}

// NextReply advances to the next group of a result, and returns its reply to an activation.
func NextReply(result *abi.Result) ([]byte, error) {
	result.Next()
	if _, text, failed := result.Failure(); failed {
		return nil, errors.New(string(text))
	}
	var op abi.Op
	if !result.NextOp(&op) || op.Kind != abi.Reply || result.Ops() > 0 {
		return nil, errors.New("a workflow can only have effects through its workflow context")
	}
	return op.Value, nil
}
