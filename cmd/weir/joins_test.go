package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	historyDays = 30
	historyKeys = 12
)

var historyStart = time.Date(2024, time.May, 1, 0, 0, 0, 0, time.UTC)

// shopEvent is a record for examples/joins.
type shopEvent struct {
	key   string
	ID    string    `json:"id"`
	At    time.Time `json:"at"`
	Cents int64     `json:"cents,omitempty"`
}

// shopHistory returns each topic's events, in the order of their production. Most times are whole
// hours, so that there are many ties and pairs at the ends of intervals. The others are up to 3 s
// out of order. No key has two prices or two alerts at one time.
func shopHistory() map[string][]shopEvent {
	random, history := rand.New(rand.NewPCG(1, 2)), map[string][]shopEvent{}
	for _, topic := range []string{"prices", "orders", "clicks", "purchases", "alerts"} {
		for n := range historyDays * 24 * historyKeys {
			if hour := n / historyKeys; hour%24 == 23 || random.IntN(4) == 0 {
				at := historyStart.Add(time.Duration(hour)*time.Hour + time.Duration(max(random.IntN(12)-8, 0))*time.Second)
				e := shopEvent{key: fmt.Sprint("k", n%historyKeys), ID: fmt.Sprint(topic, n), At: at}
				if topic == "prices" {
					e.Cents = 1 + random.Int64N(1000)
				}
				history[topic] = append(history[topic], e)
			}
		}
	}
	return history
}

// shopModel returns the records of each output topic, as "KEY TIME VALUE".
func shopModel(history map[string][]shopEvent) map[string][]string {
	want := map[string][]string{}
	add := func(topic string, e shopEvent, format string, args ...any) {
		want[topic] = append(want[topic], fmt.Sprint(e.key, " ", e.At.UnixMilli(), " ", fmt.Sprintf(format, args...)))
	}
	for _, order := range history["orders"] {
		cents := "null"
		for _, price := range history["prices"] {
			if price.key == order.key && !price.At.After(order.At) {
				cents = fmt.Sprint(price.Cents)
			}
		}
		add("priced", order, `{"id":%q,"cents":%s}`, order.ID, cents)
	}
	for _, purchase := range history["purchases"] {
		for _, click := range history["clicks"] {
			if age := purchase.At.Sub(click.At); click.key == purchase.key && age >= 0 && age <= time.Hour {
				add("attributed", purchase, `{"purchase":%q,"click":%q}`, purchase.ID, click.ID)
			}
		}
	}
	mutedUntil := map[string]time.Time{}
	for _, alert := range history["alerts"] {
		if alert.At.After(mutedUntil[alert.key]) {
			mutedUntil[alert.key] = alert.At.Add(7 * 24 * time.Hour)
			add("notified", alert, `{"id":%q}`, alert.ID)
		}
	}
	return want
}

func TestTheJoinRecipesHaveTheSameResultsLiveAndInABackfill(t *testing.T) {
	a, history := newApp(t, "go"), shopHistory()
	example := func(name string) string {
		return string(readFile(t, filepath.Join("..", "..", "examples", "joins", name)))
	}
	for _, name := range []string{"main.go", "temporal.go", "interval.go", "dedup.go"} {
		write(t, a.dir, name, example(name))
	}
	recipe := strings.NewReplacer("name: joins", "name: app, parallelism: 2", "joins.wasm", "app.wasm", "create: true", "create: 2").Replace(example("module.yaml"))

	// The live job gets one day at a time. Its times are old, so no partition may be idle meanwhile.
	write(t, a.dir, "module.yaml", strings.Replace(recipe, "idleTimeout: 10s", "idleTimeout: 1h", 1))
	a.startDev(t)
	a.awaitJob(t, "app", func(*jobmanager.JobView) bool { return strings.Contains(a.weir(t, "topics"), "\nalerts ") })
	for day := range historyDays {
		from := historyStart.AddDate(0, 0, day)
		for topic, events := range history {
			a.produceEvents(t, topic, slices.DeleteFunc(slices.Clone(events), func(e shopEvent) bool { return !e.At.Truncate(24 * time.Hour).Equal(from) }))
		}
		a.awaitJob(t, "app", func(v *jobmanager.JobView) bool { return v.EventTime != nil && v.EventTime.Watermark.After(from) })
	}
	write(t, a.dir, "module.yaml", recipe)

	// The backfill has another parallelism, and an empty topic.
	write(t, a.dir, "backfill.yaml", strings.NewReplacer(
		"name: app, parallelism: 2", "name: backfill, namespace: backfill, parallelism: 3",
		"embedded, topic: ", "embedded, topic: backfill-",
		"  topics:\n", "  topics:\n    - {topic: empty, create: 1, targets: [shop/alert]}\n",
	).Replace(recipe))
	a.weir(t, "deploy", "backfill.yaml")

	for job, prefix := range map[string]string{"app": "", "backfill": "backfill-"} {
		a.awaitJob(t, job, func(v *jobmanager.JobView) bool { // only the two values of each item's price remain
			return v.EventTime != nil && v.EventTime.Watermark.Year() > historyStart.Year() && v.Keys == 2*historyKeys
		})
		for topic, want := range shopModel(history) {
			a.wantRecords(t, prefix+topic, want)
		}
	}
}

func (a *app) produceEvents(t *testing.T, topic string, events []shopEvent) {
	t.Helper()
	var lines, output bytes.Buffer
	for _, e := range events {
		lines.WriteString(e.key + " ")
		if err := json.NewEncoder(&lines).Encode(e); err != nil {
			t.Fatal(err)
		}
	}
	s := shellIn(a.dir, nil)
	s.in, s.out, s.err, s.environ = &lines, &output, &output, append(s.environ, "WEIR_SERVER="+a.server)
	if code := s.run(t.Context(), []string{"produce", topic, "--stdin=text"}); code != 0 {
		t.Fatalf("weir produce %s: exit %d: %s", topic, code, &output)
	}
}

// awaitJob waits for a condition, and fails if the job has a dead letter.
func (a *app) awaitJob(t *testing.T, job string, reached func(*jobmanager.JobView) bool) {
	t.Helper()
	var text string
	err := apiclient.Poll(t.Context(), patience, apiclient.PollInterval, func() (bool, error) {
		var v jobmanager.JobView
		text = a.weir(t, "jobs", job, "-o", "json")
		if err := json.Unmarshal([]byte(text), &v); err != nil || v.DeadLetters > 0 {
			return false, cmp.Or(err, fmt.Errorf("%d dead letters", v.DeadLetters))
		}
		return reached(&v), nil
	})
	if err != nil {
		t.Fatalf("%v: %s", err, text)
	}
}

// wantRecords compares a topic with records in the form of shopModel, in any order.
func (a *app) wantRecords(t *testing.T, topic string, want []string) {
	t.Helper()
	a.weir(t, "consume", topic, "-n", fmt.Sprint(len(want)), "--timeout", "1m")
	var got []string
	for line := range strings.Lines(a.weir(t, "consume", topic, "--to-end", "-o", "json")) {
		var r struct {
			Key   string
			Value string
			Time  time.Time
		}
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatal(err)
		}
		got = append(got, fmt.Sprint(r.Key, " ", r.Time.UnixMilli(), " ", r.Value))
	}
	slices.Sort(got)
	slices.Sort(want)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("topic %s: got %s, want %s", topic, got[i], want[i])
		}
	}
	if len(got) != len(want) || len(want) == 0 {
		t.Errorf("topic %s has %d records, want %d", topic, len(got), len(want))
	}
}
