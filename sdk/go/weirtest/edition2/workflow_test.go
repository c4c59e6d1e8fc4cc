package edition2_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

func init() {
	weir.HandleWorkflow("w/invoice", func(wf *weir.Workflow, cents int) (int, error) {
		wf.Emit("billed", wf.Key(), cents)
		return cents, wf.Sleep(time.Second)
	})
	weir.HandleWorkflow("w/billing", func(wf *weir.Workflow, _ struct{}) (struct{}, error) {
		var billed []int
		weir.OnQuery(wf, "billed", func(struct{}) ([]int, error) { return billed, nil })
		weir.OnQuery(wf, "sleep", func(struct{}) (int, error) { return 0, wf.Sleep(time.Second) })
		weir.OnUpdate(wf, "bill", func(cents int) (int, error) {
			key, _ := wf.Sender().Header("child")
			cents, err := weir.Invoke[int](wf, "w/invoice", string(key), cents).Get()
			if err == nil {
				billed = append(billed, cents)
			}
			return cents, err
		})
		weir.OnUpdate(wf, "refuse", func(struct{}) (int, error) { return 0, errors.New("no") })
		return struct{}{}, wf.Condition(func() bool { return false })
	})
}

func TestEachCallOfAChildStartsARun(t *testing.T) {
	h := weirtest.New(t)
	h.Invoke("w/billing", "k", nil)
	bill := func(child string, cents int) *weirtest.Outcome {
		return h.Update("w/billing", "k", "bill", cents, weirtest.Header{Name: "child", Value: child})
	}
	first, during := bill("c", 10), bill("c", 15)
	h.Advance(time.Second)
	bill("c", 10)
	bill("", 20)
	bill("", 30)
	h.Advance(time.Second)
	got := fmt.Sprintf("%s %d %s %d", first.String(), during.Status, h.Query("w/billing", "k", "billed", nil).String(), len(h.Egress("billed")))
	if want := "10 409 [10,10,20,30] 4"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAFailedUpdateOrQueryLeavesTheRunAlone(t *testing.T) {
	h := weirtest.New(t)
	h.Invoke("w/billing", "k", nil)
	update, query := h.Update("w/billing", "k", "refuse", nil), h.Query("w/billing", "k", "sleep", nil)
	run := h.Run("w/billing", "k")
	got := fmt.Sprintf("%d %d %s %v", update.Status, query.Status, run.Status, run.WaitingFor)
	if want := "500 500 running [update bill update refuse condition]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
