package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/internal/shared/replayplan"
)

var holdReasons = map[replayplan.Reason]string{
	replayplan.Different:   "the kept input has no identical call",
	replayplan.Failed:      "the identical call did not succeed, and may have been replaced by another",
	replayplan.Unfinished:  "the identical call may have taken effect",
	replayplan.Forgotten:   "the identical call has or may have succeeded, but the service may not remember its key; see remembersKeys",
	replayplan.Changed:     "a call with this ID succeeded, but with another URL, job, headers or body, so this one may take effect too",
	replayplan.Unavailable: "the identical call succeeded, but its repetition failed",
	replayplan.AfterDrop:   "it follows a dropped call",
}

// actionTexts says what has become of a call that a restore held.
var actionTexts = map[string]string{"": "held", replayplan.Send: "sent", replayplan.Complete: "completed", replayplan.Drop: "dropped"}

const gapText = "the kept input has a gap; the state and the report lack its requests and calls, so compare with the services' records"

func heldCallRows(t *table, calls *replayplan.Calls) {
	if calls.Gap {
		t.row("incomplete", gapText)
		t.row()
	}
	for i := range calls.Held {
		c := &calls.Held[i]
		t.row("held", callName(&c.Call))
		t.row("  reason", string(c.Reason)+": "+holdReasons[c.Reason])
		relatedCallRows(t, &c.Call, &c.Comparison)
	}
	notShownRow(t, calls.TotalHeld-len(calls.Held), "held call")
}

func decidedCallRows(t *table, calls *replayplan.Calls) {
	for i := range calls.Decided {
		c := &calls.Decided[i]
		t.row("decided", callName(&c.Call))
		t.row("  decision", decisionText(c)+", "+clock(c.DecidedAt))
		relatedCallRows(t, &c.Call, &c.Comparison)
	}
	notShownRow(t, calls.TotalDecided-len(calls.Decided), "decided call")
}

func relatedCallRows(t *table, c *replayplan.Call, related *replayplan.Comparison) {
	t.row("  now", requestText(c)+" (to "+printable(cmp.Or(c.To, "a service that the job no longer declares"))+")")
	for _, e := range related.Earlier {
		if e.ID == c.ID {
			t.row("  before", "the same ID "+sendText(&e, c))
		} else {
			t.row("  before", requestText(&e.Call)+" "+sendText(&e, c))
		}
	}
	if len(related.Unpaired) > 0 {
		t.row("  unclear", "Weir cannot tell whether it replaces one of the key's other calls from before the restore:")
	} else if len(related.Earlier) == 0 {
		t.row("  before", "no call with the same cause was kept")
	}
	for _, e := range related.Unpaired {
		t.row("", requestText(&e.Call)+" "+sendText(&e, c))
	}
	t.row()
}

func unmadeLabel(calls *replayplan.Calls) string {
	if calls.Unsettled {
		return "not made yet"
	}
	return "no longer made"
}

func unmadeCallRows(t *table, calls *replayplan.Calls) {
	for _, e := range calls.Unmade {
		t.row(unmadeLabel(calls), callName(&e.Call))
		t.row("  before", requestText(&e.Call)+" "+sendText(&e, &e.Call))
		for _, r := range e.Instead {
			t.row("  instead", requestLine(&r.Call)+" ("+actionTexts[r.Action]+", "+r.ID+")")
		}
		if slices.ContainsFunc(e.Instead, func(r replayplan.Replacement) bool { return r.Action == replayplan.Complete }) {
			t.row("  note", "do not reverse this call if you have completed another with its result")
		}
		t.row()
	}
	notShownRow(t, calls.TotalUnmade-len(calls.Unmade), "earlier call")
}

func notShownRow(t *table, more int, noun string) {
	if more > 0 {
		t.row("not shown", plural(more, noun)+"; weir calls list has --limit, and weir calls export prints all held calls")
	}
}

func callName(c *replayplan.Call) string { return c.ID + " of " + c.Function + " " + printable(c.Key) }

// requestLine describes a call without its body.
func requestLine(c *replayplan.Call) string {
	return requestText(&replayplan.Call{Service: c.Service, Method: c.Method, Path: c.Path})
}

func requestText(c *replayplan.Call) string {
	if c.Method == "" {
		return "a call of which only the status was kept, as by Weir 0.5.0"
	}
	text := strings.TrimSuffix(c.Service+" "+c.Method+" "+cmp.Or(c.Path, "/")+" "+printable(string(c.Body)), " ")
	if c.Size > len(c.Body) {
		text += fmt.Sprintf("... (%d bytes)", c.Size)
	}
	if c.OwnKey != "" {
		text += ", Idempotency-Key " + printable(c.OwnKey)
	}
	return text
}

func decisionText(c *replayplan.DecidedCall) string {
	if c.Status != 0 {
		return fmt.Sprintf("completed with status %d", c.Status)
	}
	return actionTexts[c.Action]
}

// sendText says when, where and by whom e was sent, for a comparison with the call now.
func sendText(e *replayplan.EarlierCall, now *replayplan.Call) string {
	text := "(" + outcomeText(e)
	if !e.Time.IsZero() {
		text += ", " + clock(e.Time)
	}
	switch e.To {
	case "":
	case now.To:
		text += ", to " + printable(e.To)
	default:
		text += ", to ANOTHER destination: " + printable(e.To)
	}
	return text + ")"
}

func outcomeText(e *replayplan.EarlierCall) string {
	text := "status " + strconv.Itoa(e.Status)
	if e.Outcome == replayplan.CallUnknown {
		text = "outcome unknown"
	} else if e.Status == 0 {
		text = "not delivered"
	}
	return text + map[replayplan.Sender]string{replayplan.ByOperator: ", sent by an operator", replayplan.ByReplay: ", repeated by a replay"}[e.By]
}
