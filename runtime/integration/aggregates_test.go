package integration_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

var tally = functions.TypeName{Namespace: "t", Name: "tally"}

// tallies gives the number of a message to three aggregates, of which the last goes 16 s after use, notes it in a map, and replies with what they have. "0" deletes
// the sum, and "N fail" fails.
var tallies = runtimetest.Module{{
	Type: "t/tally", States: []string{"sum:sum[int64]", "calls:int64", "last:map[string]string", "least:min[int64]", "most:max[int64]"},
	Expires: map[string]*functions.Expiry{"most": {After: functions.AfterUse, Millis: 16000}},
	Run: func(c *runtimetest.Call) error {
		var n int64
		text, fails := strings.CutSuffix(string(c.Value), " fail")
		if _, err := fmt.Sscan(text, &n); err != nil {
			return err
		}
		var found []int64
		for _, index := range []int{0, 2, 3} {
			given := binary.LittleEndian.AppendUint64(nil, uint64(n))
			if n == 0 && index == 0 {
				given = nil
			}
			if result := c.SetEntry(index, "", given); result != 0 {
				return fmt.Errorf("%d: %d", index, result)
			}
			if value := c.Entry(index, ""); value != nil {
				found = append(found, int64(binary.LittleEndian.Uint64(value)))
			}
		}
		c.SetEntry(1, "n", []byte(text))
		c.SetInt(0, c.Int(0)+1)
		if fails {
			return errors.New("as told")
		}
		c.Reply([]byte(fmt.Sprint(found)))
		return nil
	},
}}

func TestAggregatesTakeInWhatCallsThatSucceededHaveGiven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, tallies)
		c.Deploy(c.Job("job", "v1", 2))
		give := func(n, want string) {
			t.Helper()
			if got := string(c.Call("t/tally", "ann", n).Body); got != want {
				t.Errorf("%s: %s, want %s", n, got, want)
			}
		}
		give("5", "[5 5 5]")
		give("-2", "[3 -2 5]")
		give("100 fail", "")
		time.Sleep(10 * time.Second) // the last one would be written again for its time to live
		give("7", "[10 -2 7]")
		c.Crash()
		c.Start()
		running(t, c, "job")
		give("1", "[11 -2 7]")
		time.Sleep(18 * time.Second)
		give("1", "[12 -2 1]")
		if _, err := c.Jobs.EditState(t.Context(), "job", tally, "ann", jobmanager.StateEdit{State: "sum", Form: jobmanager.FormText, Value: []byte("40")}); err != nil {
			t.Error(err)
		}
		give("2", "[42 -2 2]")
		const want = `[{"name":"sum","type":"sum[int64]","present":true,"value":42}]`
		for _, read := range []jobmanager.StateRead{{State: "sum"}, {State: "sum", Committed: true}} {
			if got := shown(t, c, tally, "ann", read); got != want {
				t.Errorf("%+v: %s", read, got)
			}
		}
		give("0", "[-2 2]")
		give("3", "[3 -2 3]")
		c.Stop()
	})
}

// Many calls at once, of which some fail, through other parallelisms.
func TestAggregatesAgreeWithNumbersOfGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, tallies)
		c.Deploy(c.Job("job", "v1", 1, "t/tally"))
		random := rand.New(rand.NewPCG(7, 8))
		want := map[string][3]int64{}
		for _, tasks := range []int{3, 1} {
			for range 1000 {
				address, n := fmt.Sprint("k", random.IntN(5)), 1+random.Int64N(1<<40)
				text := fmt.Sprint(n)
				if random.IntN(7) == 0 {
					text += " fail"
				} else {
					had, known := want[address]
					if !known {
						had = [3]int64{0, math.MaxInt64, 0}
					}
					want[address] = [3]int64{had[0] + n, min(had[1], n), max(had[2], n)}
				}
				c.Broker.Produce("in", address, []byte(text))
			}
			time.Sleep(time.Second)
			for address, has := range want {
				has[0]++
				want[address] = [3]int64{has[0], 1, has[2]}
				if got := string(c.Call("t/tally", address, "1").Body); got != fmt.Sprint(want[address]) {
					t.Fatalf("%s has %s, want %v", address, got, want[address])
				}
			}
			if _, err := c.Jobs.Scale(t.Context(), "job", tasks, jobmanager.DeployOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		c.Stop()
	})
}
