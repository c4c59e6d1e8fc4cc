package workflow_test

import (
	"fmt"
	"strings"
	"testing"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

func (h *host) expectOutcomes(outcomes, want string) {
	h.t.Helper()
	var got []string
	for outcome := range strings.FieldsSeq(outcomes) {
		got = append(got, h.respond(h.Run.Steps, outcome))
	}
	if strings.Join(got, " ") != want {
		h.t.Errorf("got %v, want %s", got, want)
	}
}

// continued returns the second generation of a run whose first one has made requests at once.
func continued(t testing.TB, first []abi.Record, then string) *host {
	h := checked(t, guests.Wait("go"))
	h.fix(func(r *guests.Run) abi.Record {
		r.Do(guests.Wait("go"))
		for _, c := range first {
			r.Step(c)
		}
		return abi.Record{Kind: abi.RecordContinue}
	})
	h.signal("go", "")
	h.fix(sequence(fetches(then)...))
	h.resolve(0, "")
	return h
}

func TestAnUnknownOutcomeOutlastsAContinueAsNew(t *testing.T) {
	h := continued(t, fetches("a:x"), "a:y a:x a:x a:x")
	golden(h, "testdata/running-v5-doubts.hex")
	h.expectOutcomes("409 409 busy ok", "409 0? 429? 200")
}

func TestTooManyDoubtsMatchEveryKey(t *testing.T) {
	var many []abi.Record
	for i := range 1001 {
		many = append(many, fetches(fmt.Sprint("a:", i, "."))...)
	}
	continued(t, many, "a:1000. a:fresh a").expectOutcomes("409 409 409", "0? 0? 409")
}

func TestAChildKnowsTheUnknownOutcomesOfItsParent(t *testing.T) {
	parent := checked(t, fetches("a:lost a:refused a:paid a:paid a:open")...)
	parent.expectOutcomes("timeout busy timeout ok", "0? 429 0? 200")
	child := newHost(t, nil)
	child.Config, child.Seed = parent.Config, parent.SeedOf(&abi.Record{Step: 6})
	child.fix(sequence(fetches("a:lost a:refused a:paid a:open a:fresh")...))
	child.start().expectOutcomes("409 409 409 409 409", "0? 409 409 0? 409")
}

func TestAParentLearnsTheUnknownOutcomesOfItsChild(t *testing.T) {
	for _, c := range []struct {
		request, outcome string
		ending           abi.RecordKind
		unknown          bool
		want             string
	}{
		{"a:x", "timeout", abi.RecordReturn, false, "0? 409"},
		{"a:x", "timeout", abi.RecordFail, true, "0? 409"},
		{"a", "timeout", abi.RecordFail, true, "409 409"},
		{"a:x", "busy", abi.RecordFail, false, "409 409"},
	} {
		child := startInEdition(t, abi.Edition3, func(r *guests.Run) abi.Record {
			r.Do(fetches(c.request)[0])
			return abi.Record{Kind: c.ending}
		})
		child.respond(1, c.outcome)
		result := child.Run.Result
		if unknown := abi.PseudoHeader(result.Ext, abi.HeaderUnknown) != nil; unknown != c.unknown {
			t.Errorf("%+v: the child's result is %+v", c, result)
		}
		parent := checked(t, append([]abi.Record{call("child")}, fetches("a:x a:y")...)...)
		result.Step = 1
		parent.Resolve(parent.Run.ID, result)
		parent.then(nil)
		parent.expectOutcomes("409 409", c.want)
	}
}

func TestARepeatedRequestKeepsItsCallee(t *testing.T) {
	h := checked(t, pay("1"), pay("2"), pay("3"))
	for i, uids := range []string{"old", "old new", "new"} {
		for uid := range strings.FieldsSeq(uids) {
			h.NoteCallee(h.Run.ID, uint32(i+1), []byte("pay"), uid)
		}
		h.respond(uint32(i+1), "ok")
	}
	for _, c := range []struct {
		newKeys *workflow.StepSet
		want    string
	}{{none, "earlier,new,new"}, {none, "earlier,new,new"}, {numbers(1), ",new,new"}} {
		h.reset(1, c.newKeys, "")
		if h.Run.Status == workflow.Paused {
			h.allow(numbers(1), nil, "")
		}
		h.resolveAll()
		if got := fmt.Sprintf("%s,%s,%s", h.Run.FixedCallee(1), h.Run.FixedCallee(2), h.Run.FixedCallee(3)); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
