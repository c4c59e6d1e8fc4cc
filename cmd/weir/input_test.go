package main

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func (s *stage) expect(t *testing.T, command, want string) {
	t.Helper()
	if got := s.transcript(t, words(t, command)); !strings.Contains(got, want) {
		t.Errorf("%s printed:\n%s\nwant: %s", command, got, want)
	}
}

func TestAConfigurationFileIsUsedOrReported(t *testing.T) {
	const document = "kind: weir.v1/job\nspec: {name: configured}\n---\nkind: weir.v1/module\nspec: {file: f.wasm, build: 'cp other.wasm f.wasm'}\n"
	for _, c := range []struct{ files, command, want string }{
		{"module.yml", "deploy empty", "configured version 1"},
		{"Module.YAML", "deploy empty", "configured version 1"},
		{"module.yml module.yaml", "deploy empty", "warning: module.yml is ignored because module.yaml exists"},
		{"module.yaml", "deploy empty/f.wasm", "configured version 1"},
		{"module.yaml", "deploy empty/f.wasm --no-config", " f version 1"},
		{"module.yaml", "deploy empty/other.wasm", "warning: empty/module.yaml is ignored because it does not list other.wasm"},
		{"module.yaml.txt", "deploy empty/f.wasm", "warning: module.yaml.txt is ignored; rename it"},
		{"job.yaml", "deploy empty", "job.yaml is ignored; rename it"},
		{"job.yaml", "dev empty", "job.yaml is ignored; rename it"},
		{"module.yml", "build empty", "built  f.wasm  10 B"},
		{"module.yml", "build empty --file g.wasm", "warning: empty/module.yml is ignored because --file is set"},
	} {
		s := newStage(t)
		write(t, s.dir, "empty/f.wasm", "\x00asm f")
		write(t, s.dir, "empty/other.wasm", "\x00asm other")
		for name := range strings.FieldsSeq(c.files) {
			write(t, s.dir, "empty/"+name, document)
		}
		s.expect(t, "weir "+c.command, c.want)
	}
}

func TestDevReadsModuleYmlAndWarnsOfASecondDocument(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "module.yml", devDocument)
	write(t, dir, "source.txt", "\x00asm counter 1")
	dev := devIn(t, dir)
	dev.until(t, `^  deployed  job counter: `)
	write(t, dir, "module.yaml", strings.Replace(devDocument, "name: counter", "name: tally", 1))
	dev.until(t, `^  deployed  job tally: `)
	if dev.end(); !strings.Contains(dev.stderr.String(), "warning: module.yml is ignored") {
		t.Errorf("stderr: %s", dev.stderr)
	}
}

func TestOversizedFilesAreRejected(t *testing.T) {
	s := newStage(t)
	for name, limit := range map[string]string{"v2.yaml": "256KiB", "counter.wasm": "64MiB"} {
		if err := os.Truncate(filepath.Join(s.dir, name), 2*deploy.MaxModuleBytes); err != nil {
			t.Fatal(err)
		}
		s.expect(t, "weir deploy "+name, name+" is larger than the limit of "+limit)
	}
}

func TestBinaryKeysCanBePassedBack(t *testing.T) {
	const key, printed = "\x00\x00\x00\xc9", `"\x00\x00\x00\xc9"`
	s := newStage(t)
	s.controller.States["example/counter/"+key] = []jobmanager.StateValue{{Name: "n", Type: "int64", Present: true, Value: 201}}
	s.expect(t, "weir deploy", "running")
	s.controller.DeadLetter[0].Key, s.controller.DeadLetter[0].KeyBytes = key, []byte(key)
	s.expect(t, "weir dlq list ads", printed)
	for _, arg := range []string{printed, "AAAAyQ== --key-encoding base64", "000000c9 --key-encoding hex"} {
		s.expect(t, "weir invoke example/counter "+arg, "/in/example/counter/%00%00%00%C9")
		s.expect(t, "weir state get example/counter "+arg, "n  int64  201")
		s.expect(t, "weir state set example/counter "+arg+" n 5", "n  int64  5")
		s.expect(t, "weir state delete example/counter "+arg, "n  int64  (absent)")
		s.expect(t, "weir state scan example/counter --prefix "+arg, "201")
		s.expect(t, "weir state export example/counter --prefix "+arg, `{"n":201}`)
	}
	s.expect(t, `weir state list example/counter --after "\x61nn"`, "KEY\nbob\n")
	s.expect(t, `weir invoke example/counter "ann"`, "/%22ann%22")
	s.expect(t, `weir invoke example/counter "\x00" --key-encoding raw`, "/%22%5Cx00%22")
	s.expect(t, "weir invoke example/counter zz --key-encoding hex", `key "zz" is not valid hex`)
}

func TestErrorTextIsEscapedAndComplete(t *testing.T) {
	s := newStage(t)
	s.controller.Refuse = &router.Problem{Status: http.StatusConflict, Title: "failed", Detail: "\x1b[31mRED\nqty\rmust be positive"}
	s.expect(t, "weir deploy", "! error: failed: \\x1b[31mRED\n!   qty\\rmust be positive\n")
}

func TestAMissingTopicIsNotBlamedOnTheSuggestedOne(t *testing.T) {
	s := newStage(t)
	write(t, s.dir, "module.yaml", strings.NewReplacer(", create: true", "", `, build: "cp source.txt counter.wasm"`, "").Replace(devDocument))
	for subject, detail := range map[string]string{
		"counts": `unlike "clicks", the topic does not exist`,
		"":       `topic "counts" does not exist on broker:9092; did you mean "clicks"?`, // up to 0.5.0
	} {
		s.controller.Refuse = &router.Problem{
			Status: http.StatusUnprocessableEntity, Type: "unknown-topic", Title: "unknown topic", Subject: subject, Detail: detail,
		}
		s.expect(t, "weir deploy", "error: module.yaml:11:")
	}
}

func TestProduceReadsLinesAndConsumeOutput(t *testing.T) {
	broker, err := kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	run := func(stdin, command, want string) string {
		t.Helper()
		got := onBroker(t, broker.Address(), stdin, strings.Fields(command)...)
		if !strings.Contains(got, want) {
			t.Fatalf("weir %s printed %.300q, want %.300q", command, got, want)
		}
		return got
	}
	var many bytes.Buffer
	for i := range maxBatchRecords + 1 {
		fmt.Fprintf(&many, "k%d  %d\n", i, i)
	}
	run("", "topics first --create 1", "PARTITION")
	run("", "topics second --create 1", "PARTITION")
	run(many.String()+"oops\n", "produce first --stdin", `line 5002: "oops" has no value`)
	run(strings.Repeat("x", 9<<20), "produce first --stdin", "line 1: longer than the limit of 8 MiB\n  no records were written")
	run("k "+strings.Repeat("x", 2<<20), "produce first --stdin", "0 of 1 records were acknowledged")
	run("", `produce first "\x00\xc9" --header h=`+"\xff", "first[0]@0  tombstone")
	run(many.String(), "produce first --stdin", "5 001 records to first\n")
	run("", "consume first --to-end", `"\x00\xc9"  (none)`+"\n"+many.String())
	dump := run("", "consume first --to-end -o json", `"headers":{"h":{"base64":"/w=="}}`)
	run(dump, "produce second --stdin", "5 002 records to second, including 1 tombstone")
	run("", "consume second --to-end -o json", strings.ReplaceAll(dump, "first", "second"))
}

func TestYAMLOutputEscapesControlCharacters(t *testing.T) {
	for _, text := range []string{"\x1b[31mRED", "\x1b[31mRED\nqty", "\x00\x01", "a\tb", " a\r", "a: \u009b", "plain"} {
		var out bytes.Buffer
		var got map[string]string
		err := (&shell{out: &out, output: "yaml"}).show(map[string]string{text: text}, nil)
		if err == nil {
			err = yaml.Unmarshal(out.Bytes(), &got)
		}
		if err != nil || got[text] != text || !recordtext.Printable(strings.TrimSpace(out.String())) {
			t.Errorf("%q is printed as %q: %v", text, &out, err)
		}
	}
}
