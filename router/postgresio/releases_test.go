//go:build postgres

package postgresio_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/internal/testenv/binary"
)

var (
	// releaseBuilds has the folders release-COMMIT. If it is set, the test also upgrades from their binaries.
	releaseBuilds = os.Getenv("RELEASE_BUILDS")
	record        = flag.Bool("record", false, "rewrite the recordings with those binaries")
)

// outputCases have a table and an egress each. Every element of batches is one invocation.
var outputCases = []struct {
	name, columns, fields string
	batches               []string
}{
	{"upsert", "k text PRIMARY KEY, a int, b int DEFAULT 7", "", []string{`x => {"a":1,"b":2}` + "\n" + `y => {"a":1}`, `x => {"a":3}`, `z => {"k":"w","A":4}`, `y => `, `v => {"c":1}`}},
	{"append", "n int", "", []string{`x => {"n":1}` + "\n" + `x => {"n":1}`, `x => `}},
	{"serial", "id bigserial PRIMARY KEY, customer int", "", []string{`42 => {"customer":42}`, `42 => {"customer":42}`, `1 => `, `9 => {"id":5,"customer":9}`}},
	{"by_record_key", "id int DEFAULT 0 PRIMARY KEY, n int", "omittedKey: record-key", []string{`3 => {"n":1}`, `4 => {"n":2}`, `3 => `}},
	{"composite", "a int, b text, n int, PRIMARY KEY (a, b)", "", []string{`[1,"x"] => {"n":1}`, `k => {"a":2,"b":"y","n":2}`, `[1,"x"] => `}},
	{"versioned", "k text PRIMARY KEY, v int, n int", "versionColumn: v", []string{`x => {"v":2,"n":1}`, `x => {"v":1,"n":2}`, `x => {"v":2,"n":3}`, `y => {"n":4}`}},
	{"lenient", "k text PRIMARY KEY, d numeric(4,1)", "unknownFields: ignore, round: true", []string{`x => {"d":1.26,"other":1}`}},
	{"types", "k text PRIMARY KEY, " + typeColumns(), "", []string{valuesOfEachType()}},
}

var columnTypes = strings.Split("smallint,bigint,numeric(6),real,float8,text,varchar(3),boolean,uuid,date,timestamp,timestamptz,interval,jsonb,bytea,inet,int[],text[]", ",")

func typeColumns() string {
	var columns []string
	for i, name := range columnTypes {
		columns = append(columns, fmt.Sprint("c", i, " ", name))
	}
	return strings.Join(columns, ", ")
}

func valuesOfEachType() string {
	var lines []string
	for i, name := range columnTypes {
		for n, value := range []string{
			`0`, `-7`, `1.5`, `1e3`, `9007199254740993`, `true`, `""`, `"12"`, `"é x"`, `"NaN"`, `"AP8="`, `"10.0.0.1"`, `"P1D"`,
			`"2024-05-01"`, `"2024-05-01T10:00:00"`, `"2024-05-01T10:00:00.5+02:00"`, `"0b0e5e1c-6f0a-4b0e-9c55-3f1b1a2c3d4e"`, `[1,null]`, `["a"]`, `{"b":1.10}`,
		} {
			lines = append(lines, fmt.Sprintf(`%s %02d => {"c%d":%s}`, name, n, i, value))
		}
	}
	return strings.Join(lines, "\n")
}

// events are for a topic with expressions. The first two were dead letters only in 0.3.0.
var events = []string{`{"status":"200","at":1714557600000}`, `{"status":200,"at":1714557600}`, `{"status":404,"at":1714557600000}`, `{"status":200,"at":1714557600000}`}

// releasedJob is a server with the job of testdata/releases.
type releasedJob struct {
	*schema
	weir *binary.Server
	dir  string
}

func startReleasedJob(t *testing.T, path, jobFields string) *releasedJob {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	must(t, err)
	t.Cleanup(broker.Close)
	j := &releasedJob{schema: newSchema(t, "CREATE TABLE events (body text, at bigint)"), dir: t.TempDir()}
	documents := "kind: weir.v1/job\nspec: {name: shop, parallelism: 1" + jobFields + "}\n---\nkind: weir.v1/module\nspec: {file: shop.wasm}\n" +
		"---\nkind: io.statefun.kafka.v1/ingress\nspec: {id: in, address: embedded, topics: " +
		"[{topic: in, create: 1, filter: value.status == 200, eventTime: value.at, targets: [shop/event]}]}\n" + j.document("events", "events", "")
	for _, c := range outputCases {
		j.query(fmt.Sprintf("CREATE TABLE %s (%s)", c.name, c.columns))
		documents += j.document(c.name, c.name, c.fields)
	}
	source, err := os.ReadFile("testdata/releases/main.ts")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(j.dir, "main.ts"), source, 0o600))
	must(t, os.WriteFile(filepath.Join(j.dir, "module.yaml"), []byte(documents), 0o600))
	j.weir, err = binary.Start(t.Context(), binary.Config{Path: path, Data: t.TempDir(), Kafka: broker.ListenAddrs()[0], Env: []string{"WEIR_SECRET_PG=" + password}})
	must(t, err)
	t.Cleanup(func() { j.weir.Kill() })
	must(t, j.weir.Deploy(t.Context(), j.dir, "shop"))
	return j
}

func (j *releasedJob) run(args ...string) string {
	j.t.Helper()
	out, err := j.weir.Command(j.t.Context(), j.dir, args...)
	must(j.t, err)
	return out
}

// output sends every input, returns the rows of all tables, and empties them.
func (j *releasedJob) output() (rows []string) {
	for _, c := range outputCases {
		for _, batch := range c.batches {
			_, err := j.weir.Invoke(j.t.Context(), "shop/rows", c.name, []byte(batch))
			must(j.t, err)
		}
	}
	for _, event := range events {
		j.run("produce", "in", "k", event)
	}
	j.awaitTrue("SELECT count(*) > 0 FROM events WHERE body = '" + events[len(events)-1] + "'")
	j.run("stop", "shop") // publishes what is pending
	tables := []string{"events"}
	for _, c := range outputCases {
		tables = append(tables, c.name)
	}
	for _, table := range tables {
		rows = append(rows, j.query(fmt.Sprintf("SELECT '%s ' || jsonb_strip_nulls(to_jsonb(t))::text FROM %[1]s t; TRUNCATE %[1]s RESTART IDENTITY", table))...)
	}
	j.run("resume", "shop")
	must(j.t, j.weir.WaitRunning(j.t.Context(), "shop"))
	slices.Sort(rows)
	return rows
}

func (j *releasedJob) wantOutput(when, recording string) {
	j.t.Helper()
	text, err := os.ReadFile(recording)
	must(j.t, err)
	got, want := j.output(), strings.Split(strings.TrimSpace(string(text)), "\n")
	if !slices.Equal(got, want) {
		only := func(a, b []string) []string {
			return slices.DeleteFunc(slices.Clone(a), func(row string) bool { return slices.Contains(b, row) })
		}
		j.t.Errorf("%s, the tables have %d rows, and %s has %d\nmissing: %q\nadded: %q", when, len(got), recording, len(want), only(want, got), only(got, want))
	}
}

// See docs/internals/release-corpus.md.
func TestOutputOfEarlierReleases(t *testing.T) {
	t.Parallel()
	current, err := binary.Find()
	must(t, err)
	for release, commit := range map[string]string{"0.3.0": "89cca49c", "0.4.0": "316b0c7a"} {
		t.Run(release, func(t *testing.T) {
			recording := "testdata/releases/" + release + ".txt"
			if releaseBuilds != "" {
				j := startReleasedJob(t, filepath.Join(releaseBuilds, "release-"+commit, "weir"), "")
				if rows := j.output(); *record {
					must(t, os.WriteFile(recording, []byte(strings.Join(rows, "\n")+"\n"), 0o644))
				}
				must(t, j.weir.Stop())
				j.weir.SetPath(current)
				must(t, j.weir.Restart(t.Context()))
				must(t, j.weir.WaitRunning(t.Context(), "shop"))
				j.wantOutput("after an upgrade", recording)
				if out := j.run("deploy"); release == "0.3.0" && !strings.Contains(out, "version 2") {
					t.Fatalf("the new SDK did not change the module: %s", out)
				}
				j.wantOutput("after deploying the same source", recording)
			}
			j := startReleasedJob(t, current, ", compatibility: "+release)
			j.wantOutput("with compatibility", recording)
			if warned := strings.Contains(j.run("jobs", "shop"), "unchecked-tombstones"); warned != (release == "0.3.0") {
				t.Errorf("warned of unchecked tombstones: %t", warned)
			}
		})
	}
}
