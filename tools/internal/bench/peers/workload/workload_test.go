package workload

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"
)

type record struct{ key, value string }

func take(w Workload, n int) (records []record) {
	for range n {
		key, value := w.Next()
		records = append(records, record{string(key), string(value)})
	}
	return records
}

// process computes the output from the input's text, as a system under test does.
func process[E, S any](update func(*S, E)) func(*testing.T, []record) []record {
	return func(t *testing.T, input []record) (output []record) {
		t.Helper()
		states := map[string]S{}
		for _, r := range input {
			var event E
			if err := json.Unmarshal([]byte(r.value), &event); err != nil {
				t.Fatalf("%v in %s", err, r.value)
			}
			state := states[r.key]
			update(&state, event)
			states[r.key] = state
			text, err := json.Marshal(state)
			if err != nil {
				t.Fatal(err)
			}
			output = append(output, record{r.key, string(text)})
		}
		return output
	}
}

var processOrders = process(func(p *profile, o struct {
	ID, Country string
	Items       []struct{ Qty, Cents int }
}) {
	p.Orders++
	for _, item := range o.Items {
		p.Cents += item.Qty * item.Cents
	}
	p.LastOrder, p.Country = o.ID, o.Country
})

var processPageViews = process(func(a *activity, v struct {
	Time       time.Time
	Page       struct{ Title string }
	Client     struct{ Location *struct{ City string } }
	Campaign   *struct{ Name string }
	LoadMillis float64
	Resources  []struct{ Bytes int }
}) {
	a.Views++
	for _, r := range v.Resources {
		a.Bytes += r.Bytes
	}
	a.LoadMillis += v.LoadMillis
	a.LastSeen, a.LastTitle = v.Time, v.Page.Title
	if v.Client.Location != nil {
		a.City = v.Client.Location.City
	}
	if v.Campaign != nil {
		a.Campaign = v.Campaign.Name
	}
})

func checkAll(w Workload, output []record) error {
	check := w.Checker()
	for _, r := range output {
		if err := check([]byte(r.key), []byte(r.value)); err != nil {
			return err
		}
	}
	return nil
}

func TestWorkloadsHaveTheirSizeAndAcceptOnlyCorrectOutput(t *testing.T) {
	for name, c := range map[string]struct {
		workload Workload
		bytes    int
		process  func(*testing.T, []record) []record
	}{
		"orders":       {Orders(20), 200, processOrders},
		"large orders": {LargeOrders(20), 2000, processOrders},
		"page views":   {PageViews(20), 1000, processPageViews},
	} {
		t.Run(name, func(t *testing.T) {
			block, size := take(c.workload, 500), 0
			for _, r := range block {
				size += len(r.value)
			}
			if mean := size / len(block); mean < c.bytes*95/100 || mean > c.bytes*105/100 {
				t.Errorf("mean size is %d bytes, want about %d", mean, c.bytes)
			}
			output := c.process(t, slices.Repeat(block, 2))
			if err := checkAll(c.workload, output); err != nil {
				t.Fatal(err)
			}
			first := output[0]
			for fault, wrong := range map[string][]record{
				"lost input":        c.process(t, block[1:]),
				"duplicated input":  c.process(t, slices.Concat(block[:1], block)),
				"lost output":       output[1:],
				"duplicated output": {first, first},
				"wrong text":        {{first.key, strings.Replace(first.value, `"}`, `x"}`, 1)}},
				"malformed value":   {{first.key, first.value + "}"}},
				"unknown key":       {{"c0000020", first.value}},
			} {
				if checkAll(c.workload, wrong) == nil {
					t.Errorf("%s was accepted", fault)
				}
			}
		})
	}
}

func TestSamplingFindsALostRecord(t *testing.T) {
	w := Orders(3)
	output := processOrders(t, take(w, compareFirst+1000))
	if err := checkAll(w, output); err != nil {
		t.Fatal(err)
	}
	if checkAll(w, slices.Delete(output, compareFirst+1, compareFirst+2)) == nil {
		t.Error("a loss between two samples was accepted")
	}
}
