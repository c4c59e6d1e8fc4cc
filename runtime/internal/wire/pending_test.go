package wire

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/router"
)

func TestPendingPollDeliversItsFirstOutcomeOnce(t *testing.T) {
	for order, want := range map[string]string{
		"then answer cancel": "answer", "answer then cancel": "answer", "answer cancel then": "answer",
		"then cancel answer": "forgotten error", "cancel then answer": "forgotten error", "cancel answer then": "forgotten error",
	} {
		synctest.Test(t, func(t *testing.T) {
			var tell func(router.Answer)
			var got string
			poll := awaitDetached(func(f func(router.Answer)) uint64 { tell = f; return 1 }, func(uint64) { got += "forgotten " }).Pending
			done := func(a router.Answer, err error) {
				if got += string(a.Body); err != nil {
					got += "error"
				}
			}
			steps := map[string]func(){
				"then": func() { poll.Then(done) }, "answer": func() { tell(router.Answer{Body: []byte("answer")}) }, "cancel": poll.Cancel,
			}
			for step := range strings.FieldsSeq(order) {
				steps[step]()
				synctest.Wait()
			}
			if got != want {
				t.Errorf("%s: got %q, want %q", order, got, want)
			}
		})
	}
}
