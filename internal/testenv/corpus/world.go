package corpus

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// outputTopic receives outputs and dead letters.
const outputTopic = "out"

// world is everything outside the server: a broker, a schema registry and files. Case i has the
// topic or file caseName(i), and the schema ID i.
type world struct {
	t                     *testing.T
	cases                 []Case
	dir, broker, registry string
	kafka                 *kgo.Client
}

func caseName(i int) string { return fmt.Sprint("c", i) }

// rowName is in a header of each Kafka record, and in the first cell of each CSV row.
func rowName(i int) string { return fmt.Sprint("r", i) }

var rowPattern = regexp.MustCompile(`\br(\d+)`)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newWorld(t *testing.T, cases []Case) *world {
	topics := []string{outputTopic}
	for i := range cases {
		topics = append(topics, caseName(i))
	}
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topics...))
	check(t, err)
	t.Cleanup(broker.Close)
	registry := httptest.NewServer(registryOf(cases))
	t.Cleanup(registry.Close)
	w := &world{t: t, cases: cases, dir: t.TempDir(), broker: broker.ListenAddrs()[0], registry: registry.URL}
	w.kafka, err = kgo.NewClient(kgo.SeedBrokers(w.broker), kgo.ConsumeTopics(outputTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	check(t, err)
	t.Cleanup(w.kafka.Close)
	w.writeInputs()
	return w
}

func registryOf(cases []Case) http.Handler {
	mux := http.NewServeMux()
	serve := func(path string, body any) {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(body) })
	}
	serve("/schemas/types", []string{"AVRO", "PROTOBUF"})
	for i, c := range cases {
		schema := settings{"id": i, "subject": caseName(i), "version": 1, "schema": c.schema}
		if strings.HasPrefix(c.schema, "syntax") {
			schema["schemaType"] = "PROTOBUF"
		}
		serve(fmt.Sprint("/schemas/ids/", i), schema)
		serve("/subjects/"+caseName(i)+"/versions/latest", schema)
	}
	return mux
}

func schemaPrefix(id int) string { return string(binary.BigEndian.AppendUint32([]byte{0}, uint32(id))) }

func (w *world) file(i int) string { return filepath.Join(w.dir, "data", "input", caseName(i)+".csv") }

func (w *world) writeInputs() {
	check(w.t, os.MkdirAll(filepath.Dir(w.file(0)), 0o700))
	var records []*kgo.Record
	for i, c := range w.cases {
		if c.header != "" {
			check(w.t, os.WriteFile(w.file(i), []byte(c.header+"\n"+strings.Join(c.rows, "\n")), 0o600))
			continue
		}
		for n, value := range c.rows {
			if c.schema != "" && c.encodes == "" {
				value = schemaPrefix(i) + value
			}
			r := &kgo.Record{
				Topic: caseName(i), Key: []byte("k"), Value: []byte(value), Timestamp: time.UnixMilli(4e12), // safe from retention
				Headers: []kgo.RecordHeader{{Key: "case", Value: []byte(caseName(i))}, {Key: "row", Value: []byte(rowName(n))}},
			}
			if c.keys != nil {
				r.Key = []byte(c.keys[n])
			}
			records = append(records, r)
		}
	}
	check(w.t, w.kafka.ProduceSync(w.t.Context(), records...).FirstErr())
}

// collect returns the outcomes that finished jobs have written since the last call, by case and row.
func (w *world) collect(ctx context.Context) map[[2]int]string {
	end, err := w.kafka.ProduceSync(ctx, &kgo.Record{Topic: outputTopic}).First()
	check(w.t, err)
	outcomes := map[[2]int]string{}
	for {
		fetches := w.kafka.PollFetches(ctx)
		check(w.t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if r.Offset == end.Offset {
				return outcomes
			}
			at, outcome := w.describe(r)
			outcomes[at] += outcome // so that a duplicate is a difference
		}
	}
}

func (w *world) describe(r *kgo.Record) (at [2]int, outcome string) {
	headers := map[string]string{}
	for _, h := range r.Headers {
		headers[h.Key] = string(h.Value)
	}
	row := rowPattern.FindStringSubmatch(headers["row"] + " " + string(r.Value))
	if _, err := fmt.Sscanf(headers["case"]+headers["weir-coordinates"], "c%d", &at[0]); err != nil || row == nil {
		w.t.Fatalf("an output names no case or row: %q %q", headers, r.Value)
	}
	at[1], _ = strconv.Atoi(row[1]) // only digits
	if headers["time"] == "" {
		return at, failed
	}
	c, outcome := &w.cases[at[0]], string(r.Key)
	if c.showsTime {
		outcome += "@" + headers["time"]
	}
	if c.encodes != "" {
		outcome += fmt.Sprintf(" %x", strings.TrimPrefix(string(r.Value), schemaPrefix(at[0])))
	} else if c.showsValue {
		outcome += " " + string(r.Value)
	}
	quoted := strconv.QuoteToASCII(outcome)
	return at, strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
