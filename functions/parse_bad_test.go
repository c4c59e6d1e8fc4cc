package functions_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func asJSON(t *testing.T, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// describe gives the module of billing the functions ads/impression, with one state of this type, and ads/budget.
func describe(stateType string, egresses ...string) *functions.Description {
	return &functions.Description{
		ABI: 1, Egresses: egresses,
		Functions: []functions.FunctionSpec{
			{Type: functions.TypeName{Namespace: "ads", Name: "impression"}, States: []functions.StateSpec{{Name: "seen", Type: stateType}}},
			{Type: functions.TypeName{Namespace: "ads", Name: "budget"}},
		},
	}
}

// reading gives ads/budget a topic.
func reading(d *functions.Description, topic string) *functions.Description {
	d.Ingresses, d.Functions[1].Ingress = []string{topic}, []string{topic}
	return d
}

func TestAnEmptyFileIsToldWhatItLacks(t *testing.T) {
	const want = "module.yaml:1:1: the job has no module\n  add a document with kind weir.v1/module and spec: {file: counter.wasm}"
	for _, text := range []string{"", "\n", "# nothing\n", "---\n"} {
		if _, err := functions.ParseJob([]byte(text), "module.yaml", nil); err == nil || err.Error() != want {
			t.Errorf("%q: %v\nwant %s", text, err, want)
		}
	}
}

// replacement breaks the documented job in one place; want is what the error says, from its line on.
type replacement struct{ old, new, want string }

func refused(t *testing.T, cases map[string]replacement) {
	t.Helper()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			if !strings.Contains(billing, c.old) {
				t.Fatalf("the job holds no %q", c.old)
			}
			_, err := functions.ParseJob([]byte(strings.Replace(billing, c.old, c.new, 1)), "module.yaml", nil)
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.HasPrefix(err.Error(), "module.yaml:") {
				t.Errorf("got  %v\nwant %s", err, c.want)
			}
		})
	}
}

func TestBadFieldsAreRefusedWithTheirPlaceAndWhatToDo(t *testing.T) {
	refused(t, map[string]replacement{
		"unknown field": {"parallelism: 2", "paralelism: 2", `3:26: unknown field "paralelism"
  did you mean "parallelism"?`},
		"unknown field of the document": {"kind: weir.v1/job", "kind: weir.v1/job\nmeta: 1", `3:1: unknown field "meta"
  known: kind, spec`},
		"unknown kind": {"weir.v1/module", "weir.v1/modul", `5:7: unknown kind "weir.v1/modul"
  did you mean "weir.v1/module"?`},
		"missing kind": {"kind: weir.v1/module", "spek: 1", `5:1: kind is missing
  use one of weir.v1/job, weir.v1/module, weir.v1/schedule`},
		"kinesis": {"io.statefun.kafka.v1/egress", "io.statefun.kinesis.v1/egress", `16:7: kind io.statefun.kinesis.v1/egress is a StateFun kind that Weir does not support
  use kind io.statefun.kafka.v1/egress`},
		"remote function": {"io.statefun.kafka.v1/egress", "io.statefun.endpoints.v2/http", `17:7: functions is missing`},
		"format of StateFun 2": {"kind: weir.v1/module", "version: \"2.0\"", `5:10: only version 3.0 of StateFun's single-document format is supported
  write one document per part, each with kind and spec`},
		"text for a number":     {"parallelism: 2", "parallelism: two", `3:39: parallelism: "two" is not a whole number`},
		"list for text":         {"name: ad-billing", "name: [a]", `3:14: name must be a single value, but is a list`},
		"boolean for text":      {"name: ad-billing", "name: yes, namespace: true", "3:30: namespace must be text, but is true\n  put it in quotes"},
		"text for a mapping":    {"{interval: auto}", "auto", `3:55: checkpoints must be a mapping, but is a single value`},
		"text for a list":       {"[ads/impression]", "ads/impression", "14:59: targets must be a list, but is a single value\n  write it as [a, b], or one item per line after \"- \""},
		"bad duration":          {"time: 50ms", "time: 50 parsecs", `6:58: time: "50 parsecs" is not a duration; write a number with a unit, such as 50ms, 10s, 1m30s or PT15M`},
		"duration without unit": {"time: 50ms", "time: 50", `6:58: time: "50" is not a duration; write a number with a unit, such as 50ms, 10s, 1m30s or PT15M`},
		"bad size":              {"64MiB", "64MiBi", `6:45: memory: "64MiBi" is not a size; write a number with a unit, such as 64MiB, 512KiB or 1GB`},
		"limit too high":        {"64MiB", "5GiB", `6:45: limits.memory 5368709120 is not between 1MiB and 4GiB`},
		"malformed target":      {"[ads/impression]", "[impression]", "14:60: target: type name \"impression\": expected namespace/name\n  use the namespace/name that the module registers"},
		"no target":             {", targets: [ads/impression]", "", "14:12: targets is missing\n  list the functions that receive the records, such as [ads/impression]"},
		"same target twice":     {"[ads/impression]", "[ads/impression, ads/impression]", "14:76: target ads/impression is listed twice\n  remove one of the two"},
		"topic and pattern":     {"topic: clicks", "topic: clicks, pattern: c.*", "14:37: topic and pattern are both set\n  keep one of the two"},
		"bad pattern":           {"topic: clicks", "pattern: '(c'", "14:22: pattern \"(c\": error parsing regexp: missing closing ): `(c`\n  write an RE2 expression that matches whole topic names"},
		"bad topic name":        {"topic: clicks", "topic: a/b", `14:20: topic "a/b": character '/' is not allowed; use letters, digits, '.', '_' and '-'`},
		"bad address":           {"address: broker:9092\n", "address: broker\n", "11:12: address \"broker\" is not host:port\n  use a comma-separated list of host:port"},
		"no address":            {"  address: broker:9092\n", "", "10:3: address is missing\n  use a comma-separated list of host:port"},
		"similar choices":       {"parallelism: 2", "compatibility: 0.5.0", "3:41: compatibility \"0.5.0\" is not known\n  did you mean \"0.2.0\" or \"0.3.0\" or \"0.4.0\"?"},
		"bad delivery":          {"delivery: exactly-once}", "delivery: once}", "3:83: delivery \"once\" is not known\n  known: at-least-once, at-most-once, exactly-once"},
		"bad semantic":          {"{type: exactly-once}", "{type: exactly_once}", "17:65: delivery \"exactly_once\" is not known\n  did you mean \"exactly-once\"?"},
		"unknown backend":       {"parallelism: 2", "state: {backend: rocksdb}", "3:43: state.backend \"rocksdb\" is not known\n  use one of memory, disk, redis"},
		"interval too short":    {"interval: auto", "interval: 1ms", "3:66: checkpoints.interval 1ms is not between 10ms and 1h0m0s\n  use auto, or a fixed interval in that range"},
		"too many tasks": {"parallelism: 2", "parallelism: 200", `3:39: parallelism 200 is above the 128 key groups of the job
  lower it, or raise keyGroups; an existing job needs a savepoint for that: docs/reference/savepoints.md#changing-key-groups`},
		"no tasks": {"parallelism: 2", "parallelism: 0", "3:39: parallelism 0 is below 1\n  omit it to keep the job's current parallelism"},
		"key groups": {"parallelism: 2", "keyGroups: 100", `3:37: keyGroups 100 is invalid
  use a power of two from 1 to 32768; 128 suits most jobs`},
		"job name": {"name: ad-billing", "name: ad billing", `3:14: job name "ad billing": character ' ' is not allowed; use letters, digits, '.', '_' and '-'
  set spec.name of the weir.v1/job document`},
	})
}

func TestBadKafkaSettingsAreRefused(t *testing.T) {
	refused(t, map[string]replacement{
		"start without time":    {"{type: earliest}", "{type: date}", "13:27: startupPosition date has no time\n  add time: 2026-11-21T07:14:00Z"},
		"start without offsets": {"{type: earliest}", "{type: specific-offsets}", "13:27: startupPosition specific-offsets has no offsets\n  add offsets: [{clicks/0: 42}]"},
		"end without time":      {"consumerGroupId: ad-billing", "bounded: {type: timestamp}", "12:19: bounded timestamp has no time\n  add time: 2026-11-21T07:14:00Z"},
		"end without type":      {"consumerGroupId: ad-billing", "bounded: {}", "12:12: type is missing\n  use one of latest, timestamp, date"},
		"unknown end":           {"consumerGroupId: ad-billing", "bounded: {type: earliest}", "12:19: type \"earliest\" is not known"},
		"bad offset":            {"{type: earliest}", "{type: specific-offsets, offsets: [clicks: 4]}", "13:63: offset \"clicks\": 4 is invalid"},
		"unknown start":         {"{type: earliest}", "{type: earlyest}", "13:27: type \"earlyest\" is not known\n  did you mean \"earliest\"?"},
		"unknown property":      {"consumerGroupId: ad-billing", "properties: [interceptor.classes: x]", "12:37: property interceptor.classes is not supported"},
		"isolation":             {"consumerGroupId: ad-billing", "properties: [isolation.level: read_uncommitted]", "12:33: \"read_uncommitted\" is not supported\n  Weir reads committed records only"},
		"key store":             {"consumerGroupId: ad-billing", "properties: [ssl.keystore.type: BKS]", "12:35: \"BKS\" is not supported\n  use one of PEM, JKS, PKCS12"},
		"no password":           {"consumerGroupId: ad-billing", "sasl: {mechanism: PLAIN, username: a}", "12:9: sasl: password is missing\n  see docs/reference/kafka.md#authentication"},
		"malformed reference":   {"consumerGroupId: ad-billing", "consumerGroupId: \"${HOME}\"", "12:20: consumerGroupId: malformed reference"},
	})
}

func TestBadYAMLIsRefusedBeforeItCostsAnything(t *testing.T) {
	refused(t, map[string]replacement{
		"two jobs":               {"kind: weir.v1/module\nspec: {file: billing.wasm, limits: {memory: 64MiB, time: 50ms}, retry: {attempts: 3}, deadLetter: billing-dead}", "kind: weir.v1/job", "5:1: a second weir.v1/job; the first is at line 2\n  merge the two documents"},
		"same field twice":       {"parallelism: 2", "name: b", "3:26: key \"name\" is already set on line 3"},
		"not YAML":               {"kind: weir.v1/module", "kind: weir.v1/module: 3", "5:7: not valid YAML: mapping value is not allowed in this context"},
		"open bracket":           {"[ads/impression]", "[ads/impression", "14:74: not valid YAML: ',' or ']' must be specified"},
		"alias":                  {"file: billing.wasm", "file: *x", "6:14: this alias has no anchor"},
		"tag":                    {"file: billing.wasm", "file: !!binary x", "6:14: this YAML tag is not supported"},
		"text after a separator": {"---\nkind: weir.v1/module", "--- kind: weir.v1/module", "4:1: text follows --- on its line\n  start the document on the next line"},
		"deep nesting":           {"file: billing.wasm", "file: " + strings.Repeat("[", 100_000), "6:44: nested deeper than 32 levels"},
		"nested lists":           {"spec: {file:", "spec:\n  " + strings.Repeat("- ", 50_000) + "\nx: {file:", "nested deeper than 32 levels"},
		"endless tokens":         {"file: billing.wasm", "file: [" + strings.Repeat("a,", 50_000) + "]", "the document has more than 20000 tokens"},
		"endless text":           {"billing.wasm", strings.Repeat("a", 300_000), "1:1: the file is larger than 262144 bytes"},
		"not text":               {"billing.wasm", "\xff\xfe", "6:1: the file is not UTF-8 or UTF-16 text"},
	})
}

func TestAModuleIsNeeded(t *testing.T) {
	for _, source := range []string{"", "\n", "# nothing\n---\n", "kind: weir.v1/job\nspec: {name: a}\n"} {
		_, err := functions.ParseJob([]byte(source), "module.yaml", nil)
		if err == nil || !strings.Contains(err.Error(), "the job has no module") {
			t.Errorf("%q: %v", source, err)
		}
	}
}

func TestSeveralProblemsComeTogetherInTheOrderOfTheSource(t *testing.T) {
	_, err := functions.ParseJob([]byte(strings.NewReplacer("parallelism: 2", "a: 1, parallelism: x", "file: billing", "b: 2, file: billing").Replace(billing)), "m.yaml", nil)
	var bad *functions.ParseError
	if !errors.As(err, &bad) || len(bad.Problems) != 3 {
		t.Fatalf("got %v", err)
	}
	for i, want := range [][2]int{{3, 26}, {3, 45}, {6, 8}} {
		if at := [2]int{bad.Problems[i].Line, bad.Problems[i].Column}; at != want {
			t.Errorf("problem %d stands at %v, want %v", i, at, want)
		}
	}
}

func TestProblemsAreBounded(t *testing.T) {
	_, err := functions.ParseJob([]byte("kind: weir.v1/job\nspec:\n"+strings.Repeat("  x: 1\n", 1)+fields(200)), "m.yaml", nil)
	var bad *functions.ParseError
	if !errors.As(err, &bad) || len(bad.Problems) != 20 || bad.More != 181 {
		t.Errorf("got %d problems and %d more", len(bad.Problems), bad.More)
	}
	if !strings.HasSuffix(err.Error(), "\nand 181 more") {
		t.Errorf("the text does not say how many are left off: %v", err)
	}
}

func fields(n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteString("  f" + strings.Repeat("i", i) + ": 1\n")
	}
	return b.String()
}

func TestAJobIsCheckedAgainstItsModules(t *testing.T) {
	for name, c := range map[string]struct {
		replace [2]string
		modules []*functions.Description
		want    string
	}{
		"unknown target": {
			replace: [2]string{"[ads/impression]", "[ads/impresion]"},
			want:    "module.yaml:14:60: no module has function ads/impresion\n  did you mean \"ads/impression\"?",
		},
		"undeclared egress": {
			modules: []*functions.Description{describe("json", "ads/charge")},
			want:    "module.yaml:6:7: module billing.wasm writes to egress \"ads/charge\", which is not declared\n  did you mean \"ads/charges\"?",
		},
		"topic that nothing reads": {
			modules: []*functions.Description{reading(describe("json"), "refunds")},
			want: "module.yaml:6:7: module billing.wasm reads topic \"refunds\", which no ingress lists\n" +
				"  add a document with kind io.statefun.kafka.v1/ingress and spec: {id: refunds, address: …, topics: [{topic: refunds, targets: [ads/budget]}]}, " +
				"or remove the topic from the module",
		},
		"override of nothing": {
			replace: [2]string{"retry: {attempts: 3}", "overrides: {ads/budge: {attempts: 1}}"},
			want:    "module.yaml:6:88: module billing.wasm has no function ads/budge to override\n  did you mean \"ads/budget\"?",
		},
		"function in two modules": {
			replace: [2]string{"---\n", "---\nkind: weir.v1/module\nspec: {file: other.wasm}\n---\n"},
			modules: []*functions.Description{describe("json"), describe("json")},
			want:    "module.yaml:9:7: function ads/impression of module billing.wasm is also in module other.wasm\n  register each function type only once",
		},
		"malformed function": {
			modules: []*functions.Description{{Functions: []functions.FunctionSpec{{Type: functions.TypeName{Namespace: "ads", Name: "im pression"}}}}},
			want:    "module.yaml:6:7: malformed function type: type name \"ads/im pression\": character ' ' is not allowed",
		},
		"no function": {
			modules: []*functions.Description{{}},
			want:    "module.yaml:6:7: module billing.wasm has no function",
		},
		"state twice": {
			modules: []*functions.Description{{Functions: []functions.FunctionSpec{{
				Type:   functions.TypeName{Namespace: "ads", Name: "impression"},
				States: []functions.StateSpec{{Name: "n", Type: "int64"}, {Name: "n", Type: "string"}},
			}}}},
			want: "module.yaml:6:7: state \"n\" of function ads/impression is declared twice",
		},
		"migration of nothing": {
			modules: []*functions.Description{{Functions: []functions.FunctionSpec{{Type: functions.TypeName{Namespace: "ads", Name: "impression"}, Moves: []string{"m"}}}}},
			want:    "module.yaml:6:7: function ads/impression moves values of state \"m\", which it does not declare",
		},
	} {
		t.Run(name, func(t *testing.T) {
			source := billing
			if c.replace[0] != "" {
				source = strings.Replace(billing, c.replace[0], c.replace[1], 1)
			}
			if c.modules == nil {
				c.modules = []*functions.Description{describe("json")}
			}
			job := parsed(t, source, nil)
			err := job.Bind(c.modules)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got  %v\nwant %s", err, c.want)
			}
		})
	}
	if err := parsed(t, billing, nil).Bind([]*functions.Description{describe("json", "ads/charges")}); err != nil {
		t.Error(err)
	}
}

func TestATopicThatAModuleNamesIsReadByNameByPatternOrAsTheIDOfItsIngress(t *testing.T) {
	for _, ingress := range []string{
		"{id: in, address: embedded, topics: [{topic: clicks, targets: [ads/budget]}]}",
		"{id: in, address: embedded, topics: [{pattern: cl.*s, targets: [ads/budget]}]}",
		"{id: clicks, address: embedded, topics: [{topic: staging-clicks, targets: [ads/budget]}]}",
	} {
		job := parsed(t, "kind: weir.v1/module\nspec: {file: billing.wasm}\n---\nkind: io.statefun.kafka.v1/ingress\nspec: "+ingress+"\n", nil)
		if err := job.Bind([]*functions.Description{reading(describe("json"), "clicks")}); err != nil {
			t.Errorf("%s: %v", ingress, err)
		}
	}
}

func TestIDsAreUnique(t *testing.T) {
	_, err := functions.ParseJob([]byte(billing+"---\nkind: io.statefun.kafka.v1/egress\nspec: {id: ads/charges, address: embedded}\n"), "module.yaml", nil)
	if want := "module.yaml:20:12: egress id \"ads/charges\" is used twice; the first is at line 17\n  give each its own id"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestAJobFromJSONIsValidatedWithPaths(t *testing.T) {
	var job functions.Job
	if err := json.Unmarshal([]byte(asJSON(t, parsed(t, billing, nil))), &job); err != nil {
		t.Fatal(err)
	}
	if err := job.Validate(); err != nil {
		t.Fatal(err)
	}
	job.Ingresses[0].Topics[0].Topic = "no topic"
	job.Egresses[0].Topics = nil
	want := `ingresses[0].topics[0].topic: topic "no topic": character ' ' is not allowed; use letters, digits, '.', '_' and '-'
egresses[0].topics: topics does not include the default topic "charges"
  add it to topics`
	if err := job.Validate(); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
