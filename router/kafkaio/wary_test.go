package kafkaio

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

// The broker is slow to complete commits.
func TestAWaryLaneWatchesItsCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // else a slow machine makes a lane wary again
		c, dial := kafkatest.Virtual(t)
		states := []string{"PrepareCommit", "PrepareCommit", "CompleteCommit"}
		asked := make(chan string, 100)
		c.ControlKey(int16(kmsg.DescribeTransactions), func(req kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
			state := kmsg.NewDescribeTransactionsResponseTransactionState()
			state.TransactionalID, state.State = "lane", states[min(len(asked), len(states)-1)]
			resp.TransactionStates = append(resp.TransactionStates, state)
			asked <- state.State
			return resp, nil, true
		})
		lane := virtualLane(t, dial, nil)
		if err := lane.Recover(t.Context(), false, 0, nil, nil); err != nil {
			t.Fatal(err)
		}
		lane.wary = 1
		for number := range uint64(3) { // the third uses the same hand as the first
			if err := lane.Publish(t.Context(), number+1, nil); err != nil {
				t.Fatal(err)
			}
		}
		lane.allTold()
		if len(asked) != len(states)+1 || lane.wary < waryEpochs-2 {
			t.Errorf("asked %d times, want %d; wary for %d more epochs", len(asked), len(states)+1, lane.wary)
		}
		before := len(asked)
		time.Sleep(waryGap)
		if err := lane.Publish(t.Context(), 4, nil); err != nil {
			t.Fatal(err)
		}
		if lane.allTold(); len(asked) != before {
			t.Error("the lane watched a commit that came after a pause")
		}
	})
}

func TestALaneThatConnectsAnewWatchesWhatItCommittedBeforeNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		lane := virtualLane(t, dial, nil)
		if err := lane.Recover(t.Context(), false, 0, nil, nil); err != nil {
			t.Fatal(err)
		}
		lane.wary = 1
		asked := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeTransactions}, Observe: true, Count: -1})
		if err := errors.Join(lane.Publish(t.Context(), 1, nil), lane.Recover(t.Context(), true, 1, nil, nil)); err != nil {
			t.Fatal(err)
		}
		lane.allTold()
		if asked.Hits() > 0 {
			t.Errorf("asked %d times with the connections of the next recovery", asked.Hits())
		}
	})
}
