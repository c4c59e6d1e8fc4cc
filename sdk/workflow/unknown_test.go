package workflow_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

func ofEdition(edition abi.Edition, code body) body {
	return func(r *guests.Run) abi.Record {
		if len(r.Settings) == 0 {
			r.Write(guests.Command(abi.RecordSetting, abi.EditionSetting, "", fmt.Sprint(edition)))
		}
		return code(r)
	}
}

func startInEdition(t testing.TB, edition abi.Edition, code body) *host {
	h := newHost(t, ofEdition(edition, code))
	h.Config.Ordered, h.Config.DerivedKeys = true, true
	return h.start()
}

var outcomes = map[string]abi.Record{
	"ok":      {Status: 200},
	"409":     {Status: 409},
	"busy":    {Status: 429, Flags: abi.FlagFailed},
	"timeout": with(abi.Record{Flags: abi.FlagFailed}, abi.HeaderUnknown, "1"),
}

// respond gives a step one of the outcomes, and describes the result that the run has seen.
func (h *host) respond(step uint32, outcome string) string {
	result := outcomes[outcome]
	result.Step = step
	h.Resolve(h.Run.ID, result)
	h.then(nil)
	seen := h.journal()[h.Run.Entries-1].Event
	return fmt.Sprintf("%d%s", seen.Status, strings.Repeat("?", len(abi.PseudoHeader(seen.Ext, abi.HeaderUnknown))))
}

func TestAnUnknownOutcomeAppliesToLaterStepsWithItsKey(t *testing.T) {
	charge := fetch("", "10")
	keyed := with(pay("10"), "Idempotency-Key", "order-7")
	for name, c := range map[string]struct {
		edition        abi.Edition
		steps          []abi.Record
		outcomes, want string // a question mark stands for an unknown outcome
	}{
		"same key":      {abi.Edition3, fetches("a:x a:x a:x a:x"), "timeout busy 409 ok", "0? 429? 0? 200"},
		"request":       {abi.Edition3, []abi.Record{keyed, keyed}, "timeout 409", "0? 0?"},
		"known failure": {abi.Edition3, fetches("a:x a:x a:x"), "busy 409 409", "429 409 409"},
		"other key":     {abi.Edition3, fetches("a:x a:y a a"), "timeout 409 timeout 409", "0? 409 0? 409"},
		"guessed retry": {abi.Edition2, []abi.Record{charge, with(charge, abi.HeaderRepeats, "1")}, "timeout 409", "0? 0?"},
	} {
		h := startInEdition(t, c.edition, sequence(c.steps...))
		var got []string
		for outcome := range strings.FieldsSeq(c.outcomes) {
			got = append(got, h.respond(h.Run.Steps, outcome))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func TestAConflictWithAConcurrentStepIsUnknown(t *testing.T) {
	h := startInEdition(t, abi.Edition3, atOnce(fetches("a:x a:x")...))
	h.respond(1, "ok")
	if got := h.respond(2, "409"); got != "0?" {
		t.Errorf("got %s", got)
	}
}

func TestAnInterruptedRequestHasAnUnknownOutcome(t *testing.T) {
	h := startInEdition(t, abi.Edition3, sequence(pay("10")))
	h.then(h.Cancel("", true))
	if last := h.journal()[h.Run.Entries-1].Event; last.Step != 1 || abi.PseudoHeader(last.Ext, abi.HeaderUnknown) == nil {
		t.Errorf("got %+v", last)
	}
}

func TestWarningsAboutKeys(t *testing.T) {
	charge := fetch("", "10")
	for name, c := range map[string]struct {
		edition abi.Edition
		steps   []abi.Record
		want    []string
	}{
		"no key":        {abi.Edition3, fetches("a a"), []string{"unknown-outcome"}},
		"own key":       {abi.Edition3, fetches("a:x a:x"), nil},
		"guessed retry": {abi.Edition2, []abi.Record{charge, with(charge, abi.HeaderRepeats, "1")}, []string{"guessed-key"}},
	} {
		h := startInEdition(t, c.edition, sequence(c.steps...))
		h.respond(1, "timeout")
		if !slices.Equal(h.warned, c.want) {
			t.Errorf("%s: got %v, want %v", name, h.warned, c.want)
		}
	}
}

func TestOnlyEdition2ReplacesAKeyAfterARepair(t *testing.T) {
	const key = "ann:2027-02-01T00:00:00.000Z"
	for _, edition := range []abi.Edition{abi.Edition2, abi.Edition3} {
		h := startInEdition(t, edition, sequence(fetches("renewel:"+key)...))
		h.resolveAll()
		h.deploy(ofEdition(edition, sequence(fetches("renewal:"+key)...)))
		h.reset(1, &workflow.StepSet{All: true}, "")
		if kept := h.keys[1] == key; kept != edition.KeepsOwnKeys() || kept == slices.Contains(h.warned, "guessed-key") {
			t.Errorf("edition %d sent the keys %v, with the warnings %v", edition, h.keys, h.warned)
		}
	}
}
