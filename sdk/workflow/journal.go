package workflow

import (
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// The journal keeps a hash of each command, and only these prefixes of its arguments; see also sentLimit.
const (
	previewBytes    = 64
	keyPreviewBytes = 256
)

// Entry is one turn of a run: an event, and the commands that the workflow made in response.
type Entry struct {
	Event    abi.Record
	Commands []Command
	// Draws counts the random numbers that the turn drew. It is 0 unless the code had a Config.Code.
	Draws uint32
}

// Command is a recorded command. Its Key, Value and Aux are truncated, and its Ext has only
// the requestNotes.
type Command struct {
	abi.Record
	Child bool
	Hash  uint64 // of the complete arguments

	position    uint64 // see Tallies; 0 if it has none
	derivedKey  bool   // see Config.DerivedKeys
	keyReplaced bool   // not stored; see Run.inherit
	whole       bool   // Value is complete, although it has previewBytes or more
}

// ParseEntry decodes an entry. The result refers to b.
func ParseEntry(b []byte) (e Entry, err error) {
	c := decoder(b)
	e.fields(&c)
	return e, c.end()
}

// Encode returns the stored form of the entry.
func (e *Entry) Encode() []byte {
	format := byte(baseFormat)
	if e.Draws != 0 {
		format = edition3Format
	}
	for i := range e.Commands {
		if e.Commands[i].position != 0 {
			format = positionalFormat
		}
	}
	c := encoder(format, 32+payload(&e.Event)+96*len(e.Commands))
	e.fields(&c)
	return c.b
}

func (e *Entry) fields(c *codec) {
	c.record(&e.Event)
	for i := range list(c, &e.Commands) {
		command := &e.Commands[i]
		c.record(&command.Record)
		c.flags(&command.Child, &command.derivedKey, &command.whole)
		c.fixed(&command.Hash)
		if c.format >= positionalFormat {
			number(c, &command.position)
		}
	}
	if c.format >= edition3Format {
		number(c, &e.Draws)
	}
}

// ReadJournal decodes a run's journal. The values that get returns must stay valid.
func ReadJournal(run *Run, get func(ID) []byte) (journal []Entry, err error) {
	for n := range run.Entries {
		e, err := ParseEntry(get(ID{Journal, n}))
		if err != nil {
			return nil, fmt.Errorf("journal entry %d: %w", n, err)
		}
		journal = append(journal, e)
	}
	return journal, nil
}

func summarize(r *abi.Record) Command {
	c := Command{Record: *r, Hash: hash(r)}
	c.Key, c.Value, c.Aux, c.Ext = prefix(r.Key, keyPreviewBytes), prefix(r.Value, sentLimit(r)), prefix(r.Aux, previewBytes), nil
	if r.Kind == abi.RecordRequest {
		c.Ext = requestNotes(r)
	}
	c.whole = len(r.Value) >= previewBytes && len(c.Value) == len(r.Value)
	return c
}

func prefix[T string | []byte](b T, n int) T { return b[:min(len(b), n)] }

// hash is FNV-1a over a command's arguments and their lengths. It is stored, so it must not change.
// It omits the headers of a fetch, in which clients send their versions and telemetry.
func hash(r *abi.Record) uint64 {
	const prime = 1099511628211
	h, ext := uint64(14695981039346656037), r.Ext
	if isFetch(r) {
		ext = nil
	}
	for _, field := range [...][]byte{r.Name, r.Key, r.Value, r.Aux, ext} {
		h = (h ^ uint64(len(field))) * prime
		for _, b := range field {
			h = (h ^ uint64(b)) * prime
		}
	}
	return h
}

// matches ignores the text of an update's error, so that new code can reword it.
func (c *Command) matches(r *abi.Record) bool {
	return c.sameHeader(r) && (c.Kind == abi.RecordAnswer && c.Flags != 0 || c.Hash == hash(r))
}

// sameHeader compares the fixed fields, except the length of a backoff, which the guest measures.
func (c *Command) sameHeader(r *abi.Record) bool {
	return c.Kind == r.Kind && c.Step == r.Step && c.Flags == r.Flags && c.Status == r.Status &&
		(c.Time == r.Time || c.Kind == abi.RecordSleep && string(c.Name) == "backoff")
}

func isStep(k abi.RecordKind) bool    { return k >= abi.RecordCall && k <= abi.RecordEmit }
func hasResult(k abi.RecordKind) bool { return k >= abi.RecordCall && k <= abi.RecordWait }
func isEnd(k abi.RecordKind) bool     { return k >= abi.RecordReturn && k <= abi.RecordContinue }

// String describes the command for an error message.
func (c Command) String() string {
	c.Value = prefix(c.Value, previewBytes)
	delay := time.Duration(c.Time) * time.Millisecond
	switch c.Kind {
	case abi.RecordCall, abi.RecordSend, abi.RecordEmit:
		text := fmt.Sprintf("%s %.600s with key %q and value %q", kindName(c.Kind, false), c.Name, c.Key, c.Value)
		if delay != 0 {
			text += " after " + delay.String()
		}
		return text
	case abi.RecordRequest:
		if isFetch(&c.Record) {
			return fmt.Sprintf("fetch %s %q with body %q", c.Aux, c.Key, c.Value)
		}
		return fmt.Sprintf("request %s %q to %.255s with body %q", c.Aux, c.Key, c.Name, c.Value)
	case abi.RecordSleep:
		if c.Flags&(abi.FlagEndless|abi.FlagMarker) != 0 {
			return fmt.Sprintf("wait for a %.255s", c.Name)
		}
		return "sleep " + delay.String()
	case abi.RecordWait:
		if step := streamOf(c.Kind, c.Name); step != 0 {
			return fmt.Sprintf("read the response of step %d", step)
		}
		return fmt.Sprintf("wait for signal %.255q", c.Name)
	case abi.RecordDrop:
		return fmt.Sprintf("abandon step %d", c.Step)
	case abi.RecordShield:
		return "enter or leave a shield"
	case abi.RecordNotice:
		return "check for cancellation"
	case abi.RecordStop:
		return "fail"
	case abi.RecordAnswer:
		return fmt.Sprintf("answer an update with %q", append(slices.Clip(c.Value), c.Aux...))
	case abi.RecordReturn:
		return fmt.Sprintf("return %q", c.Value)
	case abi.RecordFail:
		return fmt.Sprintf("fail with %q", c.Aux)
	case abi.RecordContinue:
		return fmt.Sprintf("continue as new with %q", c.Value)
	}
	return fmt.Sprintf("record of kind %d", c.Kind)
}
