package replayplan

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/router"
)

const (
	// maxFileDecisions and maxFileBodyBytes limit a file, which is checked whole and so kept in memory.
	maxFileDecisions = 500_000
	maxFileBodyBytes = 256 << 20
	// decisionBytes is the memory for a decision and its query, without the body.
	decisionBytes = 600
	maxIDBytes    = 128
)

// CallLine is a held call in an export. Its bodies are text, and are not named body, so that a line
// with added decision fields cannot complete a call with its own request.
type CallLine struct {
	HeldCall
	RequestBody recordtext.Bytes `json:"requestBody,omitempty"`
	Earlier     []earlierLine    `json:"earlier,omitempty"`
	Unpaired    []earlierLine    `json:"unpaired,omitempty"`
}

type earlierLine struct {
	EarlierCall
	RequestBody recordtext.Bytes `json:"requestBody,omitempty"`
}

// Line returns the call as a line of an export.
func (c HeldCall) Line() CallLine {
	lines := func(calls []EarlierCall) (all []earlierLine) {
		for _, e := range calls {
			line := earlierLine{e, e.Body}
			line.Body = nil
			all = append(all, line)
		}
		return all
	}
	line := CallLine{c, c.Body, lines(c.Earlier), lines(c.Unpaired)}
	line.Body = nil
	return line
}

// describingFields are those of a CallLine, apart from its ID. A decision may keep them.
var describingFields = strings.Fields("function key service method path ownkey size to heldat reason requestbody earlier unpaired")

// Check returns what makes a decision invalid.
func (d *CallDecision) Check() error {
	switch {
	case d.Action == Send, d.Action == Drop:
		return nil
	case d.Action != Complete:
		return fmt.Errorf("action %.40q is not send, complete or drop", d.Action)
	case d.Status < 200 || d.Status > 599:
		return fmt.Errorf("status %d is not between 200 and 599", d.Status)
	case len(d.Body) > router.MaxServiceBody:
		return fmt.Errorf("the body has %d bytes; the limit is %d", len(d.Body), router.MaxServiceBody)
	case len(d.ContentType) > 250:
		return errors.New("the content type is longer than 250 bytes")
	}
	return functions.CheckHeader("content-type", d.ContentType)
}

// FileDecision is a row of a file of decisions.
type FileDecision struct {
	ID   string
	Line int
	CallDecision
}

// FileOptions says how a file of decisions is applied.
type FileOptions struct {
	DryRun      bool `query:"dryRun" doc:"Check the file, and change nothing."`
	SkipMissing bool `query:"skipMissing" doc:"Skip the IDs that are neither held nor recorded as decided, instead of refusing the file."`
}

// FileResult counts the decisions of a file. In a dry run, it says what would happen.
type FileResult struct {
	Sent      int  `json:"sent"`
	Completed int  `json:"completed"`
	Dropped   int  `json:"dropped"`
	Repeated  int  `json:"repeated" doc:"Calls that were already decided with the same action and status."`
	Gone      int  `json:"gone" doc:"Calls that were cancelled or decided meanwhile, or skipped as missing."`
	Unlisted  int  `json:"unlisted" doc:"Calls that were held, but are not in the file."`
	DryRun    bool `json:"dryRun,omitempty"`
}

// Count adds a decision that takes effect.
func (r *FileResult) Count(action string) {
	switch action {
	case Send:
		r.Sent++
	case Complete:
		r.Completed++
	default:
		r.Dropped++
	}
}

// ReadDecisions reads a file in JSON Lines or CSV, and returns one decision for each ID, in the file's
// order. Invalid input is a *recordtext.FieldError. room is asked for the total memory, and may refuse.
func ReadDecisions(file io.Reader, room func(bytes int64) error) (all []FileDecision, _ error) {
	index, bodies := map[string]int{}, 0
	need := func(row int) error { return room(int64(bodies + len(all)*decisionBytes + row)) }
	err := recordtext.EachRow(file, "id", need, func(row []recordtext.Field) error {
		d, err := readDecision(row)
		if err != nil {
			return err
		}
		if at, twice := index[d.ID]; twice {
			if first := &all[at]; first.Action != d.Action || first.Status != d.Status || first.ContentType != d.ContentType || !bytes.Equal(first.Body, d.Body) {
				return row[0].Errorf("call %q has another decision in line %d; keep one of them", d.ID, first.Line)
			}
			return nil
		}
		index[d.ID] = len(all)
		all = append(all, d)
		bodies += len(d.Body)
		if len(all) > maxFileDecisions || bodies > maxFileBodyBytes {
			return row[0].Errorf("the file has more than %d decisions or %d MiB of bodies; split it", maxFileDecisions, maxFileBodyBytes>>20)
		}
		return need(0)
	})
	_, headless := errors.AsType[*recordtext.NoKeyError](err)
	if headless || err == nil && len(all) == 0 {
		err = &recordtext.FieldError{Line: 1, Column: 1, Reason: `the file has no decisions; write one such as {"id":"…","action":"send"} in every line, without a title or comment, ` +
			"or CSV rows below the header id,action,status,body"}
	}
	return all, err
}

func readDecision(row []recordtext.Field) (FileDecision, error) {
	d := FileDecision{Line: row[0].Line}
	var given []string
	for _, f := range row {
		name := strings.ToLower(f.Name)
		if len(f.Value) == 0 || f.Is('n') || slices.Contains(describingFields, name) {
			continue
		}
		name = strings.TrimSuffix(name, "base64")
		if slices.Contains(given, name) {
			return d, f.Errorf("the row has its %s twice; remove one", name)
		}
		given = append(given, name)
		if err := d.set(f); err != nil {
			return d, f.Errorf("%v", err)
		}
	}
	var err error
	switch {
	case d.ID == "" || len(d.ID) > maxIDBytes:
		err = errors.New(`"id" is missing or too long; copy it from weir calls export`)
	case d.Action == "":
		err = errors.New(`"action" is missing; add send, complete or drop, or remove the row to leave the call held`)
	case d.Action == Complete && !slices.Contains(given, "status"):
		err = errors.New(`"status" is missing; add the HTTP status that the caller should get, such as 200`)
	case (d.Action == Send || d.Action == Drop) && (d.Status != 0 || len(d.Body) > 0 || d.ContentType != ""):
		err = fmt.Errorf("the action %s takes no status, body or contentType; remove them, or use complete", d.Action)
	default:
		err = d.Check()
	}
	if err != nil {
		return d, row[0].Errorf("%v", err)
	}
	return d, nil
}

func (d *FileDecision) set(f recordtext.Field) (err error) {
	text, isText := f.Text() // any other JSON value stands for its own text
	if !isText && (f.Cell || f.Is('"')) || !utf8.Valid(text) {
		return fmt.Errorf("%.80q is not valid Unicode; save the file as UTF-8, and put binary data in bodyBase64", f.Name)
	}
	word := string(bytes.TrimSpace(text))
	switch strings.ToLower(f.Name) {
	case "id":
		d.ID = word
	case "action":
		d.Action = strings.ToLower(word)
	case "status":
		if d.Status, err = strconv.Atoi(strings.TrimSuffix(word, ".0")); err != nil { // pandas writes 200.0 if other rows have none
			return fmt.Errorf("status %.40q is not an integer; write an HTTP status, such as 200", word)
		}
	case "contenttype":
		d.ContentType = word
	case "body":
		d.Body = bytes.Clone(text)
	case "bodybase64":
		if d.Body, err = base64.StdEncoding.DecodeString(word); err != nil {
			return fmt.Errorf("bodyBase64 is not padded base64: %w; put text in body instead", err)
		}
	default:
		return fmt.Errorf("unknown field %.80q; remove it, or rename it to id, action, status, body, bodyBase64 or contentType", f.Name)
	}
	return nil
}
