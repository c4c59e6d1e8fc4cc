package window_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weir-run/weir/sdk/abi"
	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

var update = flag.Bool("update", false, "rewrite testdata/vectors.txt")

const vectorsHeader = `# Every SDK's test harness must reproduce these results. TestVectors -update writes them.
# "windows SPEC" starts a harness with one key. Times are milliseconds after its initial time.
# The steps are "message TIME VALUE", "watermark TIME", "advance DURATION" and "end" (of input).
# A step's outputs follow it, sorted as text: "fire START END TIMING SUM" or "late VALUE".
`

const ms = time.Millisecond

var vectorWindows = []weir.Windows{
	weir.Tumbling(10 * ms),
	weir.Tumbling(10 * ms).Offset(-3 * ms).AllowedLateness(12 * ms),
	weir.Sliding(15*ms, 10*ms),
	weir.Sliding(20*ms, 5*ms).AllowedLateness(6 * ms),
	weir.Session(4 * ms),
	weir.Session(4 * ms).AllowedLateness(10 * ms),
	weir.Count(3),
	weir.SlidingCount(6, 4),
	weir.Sliding(20*ms, 10*ms).ProcessingTime(),
	weir.Session(8 * ms).ProcessingTime(),
	weir.Sliding(40*ms, 20*ms).FireEarly(5 * ms),
	weir.Session(8 * ms).FireEarly(5 * ms),
}

var register = sync.OnceFunc(func() {
	weir.Egresses("out")
	fire := func(c *weir.Call, w weir.Window, sum int64) error {
		c.Egress("out").PutString("", fmt.Sprint("fire ", w.Start.Sub(weirtest.Epoch).Milliseconds(), w.End.Sub(weirtest.Epoch).Milliseconds(), w.Timing, sum))
		return nil
	}
	late := func(c *weir.Call, n int64) error {
		c.Egress("out").PutString("", fmt.Sprint("late ", n))
		return nil
	}
	for i, windows := range vectorWindows {
		weir.HandleWindow(fmt.Sprint("sum/w", i), windows, weir.Aggregation[int64, int64]{
			Add:   func(_ *weir.Call, sum, n int64) (int64, error) { return sum + n, nil },
			Merge: func(a, b int64) int64 { return a + b },
			Fire:  fire, Late: late,
		})
		weir.HandleFullWindow(fmt.Sprint("full/w", i), windows, weir.FullWindow[int64]{
			Late: late,
			Fire: func(c *weir.Call, w weir.Window, all []int64) error {
				var sum int64
				for _, n := range all {
					sum += n
				}
				return fire(c, w, sum)
			},
		})
	}
})

func TestVectors(t *testing.T) {
	register()
	var module struct {
		Functions []struct {
			Type   string
			States []struct{ Windows abi.Windows }
		}
	}
	if err := json.Unmarshal(weir.NewGuest(nil).Describe(), &module); err != nil {
		t.Fatal(err)
	}
	got := vectorsHeader
	for i := 0; i < len(module.Functions); i += 2 {
		sum, full := module.Functions[i], module.Functions[i+1]
		spec, _ := json.Marshal(sum.States[0].Windows)
		steps := play(t, sum.Type, uint64(i))
		if other := play(t, full.Type, uint64(i)); other != steps {
			t.Errorf("%s: aggregated:\n%s\nfull:\n%s", spec, steps, other)
		}
		got += fmt.Sprintf("\nwindows %s\n%s", spec, steps)
	}
	const file = "testdata/vectors.txt"
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != got {
		t.Errorf("results differ from %s (%v):\n%s", file, err, got)
	}
}

// play returns the transcript of a random script. Values are powers of 2, so a sum identifies its
// messages.
func play(t *testing.T, function string, seed uint64) string {
	h, random := weirtest.New(t), rand.New(rand.NewPCG(seed, 1))
	at := func(n int) time.Time { return weirtest.Epoch.Add(time.Duration(n) * ms) }
	text, seen := "", 0
	record := func(step ...any) {
		line := []string{fmt.Sprint(step...)}
		for _, r := range h.Egress("out")[seen:] {
			line, seen = append(line, r.String()), seen+1
		}
		slices.Sort(line[1:])
		text += strings.Join(line, " | ") + "\n"
	}
	for i := range 18 {
		timestamp := 3*i + random.IntN(50)
		h.SetEventTime(at(timestamp))
		h.Invoke(function, "k", 1<<i)
		record("message ", timestamp, 1<<i)
		if h.Invoke(function, "k", "not a number").Err() == nil { // and it must change no result
			t.Errorf("%s accepted a malformed message", function)
		}
		switch wait := 1 + random.IntN(12); i % 3 {
		case 1:
			h.Advance(time.Duration(wait) * ms)
			record("advance ", wait)
		case 2:
			h.AdvanceWatermark(at(3*i + 30))
			record("watermark ", 3*i+30)
		}
	}
	h.EndInput()
	record("end")
	h.Advance(100 * ms)
	record("advance 100")
	if slidingCount := strings.HasSuffix(function, "w7"); h.HasWindowState(function, "k") != slidingCount {
		t.Errorf("%s: HasWindowState is %t at the end", function, !slidingCount)
	}
	return text
}
