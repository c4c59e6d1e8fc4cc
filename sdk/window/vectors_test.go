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
# The firing of a calendar window ends with the local date of its start.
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

// calendarVectors have scripts that start on a day of the year, in steps of some hours.
var calendarVectors = []struct {
	windows    weir.Windows
	day, hours int
}{
	{weir.Calendar(weir.Day, "Europe/Berlin").Offset(150 * time.Minute), 85, 1},
	{weir.Calendar(weir.Day, "Atlantic/Azores").AllowedLateness(12 * time.Hour), 295, 1},
	{weir.SlidingCalendar(3, weir.Day, "America/Santiago").FireEarly(5 * ms), 245, 2},
	{weir.Calendar(weir.Week, "Australia/Lord_Howe").Offset(6 * 24 * time.Hour), 80, 6},
	{weir.Calendar(weir.Month, "America/New_York"), 0, 48},
	{weir.SlidingCalendar(2, weir.Quarter, "Europe/London"), 0, 100},
	{weir.Calendar(weir.Year, "Asia/Kathmandu"), 0, 300},
}

var register = sync.OnceFunc(func() {
	weir.Egresses("out")
	fire := func(c *weir.Call, w weir.Window, sum int64) error {
		text := fmt.Sprint("fire ", w.Start.Sub(weirtest.Epoch).Milliseconds(), w.End.Sub(weirtest.Epoch).Milliseconds(), w.Timing, sum)
		if w.End.Sub(w.Start) > time.Hour {
			text += " " + w.Start.Format(time.DateOnly)
		}
		c.Egress("out").PutString("", text)
		return nil
	}
	late := func(c *weir.Call, n int64) error {
		c.Egress("out").PutString("", fmt.Sprint("late ", n))
		return nil
	}
	all := slices.Clone(vectorWindows)
	for _, c := range calendarVectors {
		all = append(all, c.windows)
	}
	for i, windows := range all {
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
	text := weir.Aggregation[string, string]{
		Add:   func(_ *weir.Call, all, text string) (string, error) { return all + text, nil },
		Merge: func(a, b string) string { return "(" + a + "+" + b + ")" },
		Fire: func(c *weir.Call, _ weir.Window, all string) error {
			c.SendString("chain/next", "k", all)
			return nil
		},
	}
	weir.HandleWindow("chain/session", weir.Session(10*ms), text)
	text.Fire = func(c *weir.Call, _ weir.Window, all string) error {
		c.Egress("out").PutString("", all)
		return nil
	}
	weir.HandleWindow("chain/next", weir.Tumbling(10*ms), text)
})

func TestASessionWaitsForItsEndAndHoldsTheNextWindow(t *testing.T) {
	register()
	h := weirtest.New(t)
	for i, at := range []time.Duration{0, 20, 10, 30} {
		h.SetEventTime(weirtest.Epoch.Add(at * ms))
		h.Invoke("chain/session", "k", "abcd"[i:i+1])
	}
	if h.AdvanceWatermark(weirtest.Epoch.Add(39 * ms)); len(h.Egress("out")) != 0 {
		t.Error("the session fired before its end")
	}
	h.AdvanceWatermark(weirtest.Epoch.Add(40 * ms))
	if got := h.Egress("out"); len(got) != 1 || got[0].String() != "(ac+b)d" {
		t.Errorf("got %v, want (ac+b)d", got)
	}
}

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
	for i := 0; i < 2*(len(vectorWindows)+len(calendarVectors)); i += 2 {
		sum, full := module.Functions[i], module.Functions[i+1]
		sum.States[0].Windows.HandlesLate = false // true of every vector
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
	origin, unit := 0, 1
	if i := int(seed/2) - len(vectorWindows); i >= 0 {
		origin, unit = calendarVectors[i].day*86_400_000, calendarVectors[i].hours*3_600_000
	}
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
		timestamp := origin + unit*(3*i+random.IntN(50))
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
			h.AdvanceWatermark(at(origin + unit*(3*i+30)))
			record("watermark ", origin+unit*(3*i+30))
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
