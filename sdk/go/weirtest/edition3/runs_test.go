package edition3_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

var runsBank = weir.Service("runs-bank")

func init() {
	weir.Edition(3)
	weir.HandleWorkflow("runs/instalments", func(wf *weir.Workflow, _ struct{}) (paid [2]bool, err error) {
		for bill := range paid {
			transfer := weir.Go(wf, func() (struct{}, error) {
				_, err := weir.Signal[struct{}](wf, "transfer").Get()
				paid[bill] = err == nil
				return struct{}{}, err
			})
			if _, err := weir.Race(transfer, wf.Timer(2*time.Second)); err != nil {
				return paid, err
			}
			err = wf.Sleep(4 * time.Second)
		}
		return paid, err
	})
	weir.HandleWorkflow("runs/adder", func(wf *weir.Workflow, total int) (int, error) {
		if total > 0 {
			return total, nil
		}
		weir.OnUpdate(wf, "add", func(n int) (int, error) {
			_, err := weir.Signal[struct{}](wf, "confirm").Get()
			total += n
			return total, err
		})
		weir.OnSignal(wf, "replace", func(n int) error { return wf.ContinueAsNew(n) })
		if err := wf.Sleep(time.Second); err != nil {
			return 0, err
		}
		if wf.Key() == "value" {
			return 0, wf.ContinueAsNew(total)
		}
		return 0, wf.ContinueAsNew(func() any { return total })
	})
	weir.HandleWorkflow("runs/gate", func(wf *weir.Workflow, total int) (int, error) {
		if total > 0 {
			return total, nil
		}
		open := false
		weir.OnSignal(wf, "open", func(struct{}) error { open = true; return nil })
		weir.OnSignal(wf, "add", func(n int) error {
			err := errors.Join(wf.Sleep(2*time.Second), wf.Condition(func() bool { return open }))
			total += n
			return err
		})
		if err := wf.Sleep(time.Second); err != nil {
			return 0, err
		}
		return 0, wf.ContinueAsNew(func() any { return total })
	})
	weir.HandleWorkflow("runs/charge", func(wf *weir.Workflow, _ struct{}) (string, error) {
		_, err := wf.Request(runsBank, weir.Request{Path: "/"}).Get()
		return "", err
	})
	weir.HandleWorkflow("runs/parent", func(wf *weir.Workflow, _ struct{}) (bool, error) {
		_, err := weir.Child[string](wf, "runs/charge", nil).Get()
		return errors.Is(err, weir.ErrOutcomeUnknown), nil
	})
}

func TestALateSignalStaysWithTheBranchThatHasSeenIt(t *testing.T) {
	h := weirtest.New(t)
	out := h.Invoke("runs/instalments", "k", nil)
	h.Advance(4 * time.Second)
	h.Signal("runs/instalments", "k", "transfer", nil)
	h.Advance(10 * time.Second)
	if out.String() != "[true,false]" {
		t.Errorf("got %s", out.String())
	}
}

func TestContinuingAsNewTakesItsInputAfterTheRunningHandlers(t *testing.T) {
	h := weirtest.New(t)
	out := h.Invoke("runs/adder", "function", 0)
	update := h.Update("runs/adder", "function", "add", 7)
	h.Advance(time.Second)
	h.Signal("runs/adder", "function", "confirm", nil)
	if update.String() != "7" || out.String() != "7" {
		t.Errorf("the update returns %s, and the next generation %s", update.String(), out.String())
	}
}

func TestAnInputThatARunningHandlerCanOutdatePausesTheRun(t *testing.T) {
	h := weirtest.New(t)
	h.Invoke("runs/adder", "value", 0)
	h.Update("runs/adder", "value", "add", 7)
	h.Advance(time.Second)
	if run := h.Run("runs/adder", "value"); run.Status != "paused" || !strings.Contains(run.Error, "pass a function") {
		t.Errorf("the run is %s: %s", run.Status, run.Error)
	}
}

func TestAHandlerDoesNotOutdateItsOwnInput(t *testing.T) {
	h := weirtest.New(t)
	out := h.Invoke("runs/adder", "k", 0)
	h.Signal("runs/adder", "k", "replace", 3)
	if out.String() != "3" {
		t.Errorf("got %+v", h.Run("runs/adder", "k"))
	}
}

func TestContinuingAsNewWaitsForAHandlersCondition(t *testing.T) {
	h := weirtest.New(t)
	out := h.Invoke("runs/gate", "k", 0)
	h.Signal("runs/gate", "k", "add", 7)
	h.Advance(time.Minute)
	h.Signal("runs/gate", "k", "open", nil)
	if out.String() != "7" {
		t.Errorf("got %+v", h.Run("runs/gate", "k"))
	}
}

func TestAChildReportsAnUnknownOutcome(t *testing.T) {
	h := weirtest.New(t)
	out := h.Invoke("runs/parent", "k", nil)
	h.Calls()[0].Fail("timeout")
	if out.String() != "true" {
		t.Errorf("got %+v", h.Run("runs/parent", "k"))
	}
}
